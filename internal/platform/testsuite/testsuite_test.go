package testsuite

import (
	"fmt"
	"strings"
	"testing"
)

type failureRecorder struct {
	testing.TB
	failure string
}

func (r *failureRecorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
}

func TestRequireSystemSuite_FailsOnlyInBasicSuite(t *testing.T) {
	r := &failureRecorder{TB: t}
	t.Setenv(BasicVar, "")
	if RequireSystemSuite(r, "haproxy"); r.failure != "" {
		t.Errorf("failed outside make test: %s", r.failure)
	}
	t.Setenv(BasicVar, "1")
	if RequireSystemSuite(r, "haproxy"); !strings.Contains(r.failure, "needs haproxy") {
		t.Errorf("failure in make test is %q, want it to name the program", r.failure)
	}
}
