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

func TestCheckProgramAllowed_RejectsThirdPartyProgramsInBasicSuite(t *testing.T) {
	r := &failureRecorder{TB: t}
	t.Setenv(BasicSuiteEnv, "")
	if CheckProgramAllowed(r, "haproxy"); r.failure != "" {
		t.Errorf("failed outside make test: %s", r.failure)
	}
	t.Setenv(BasicSuiteEnv, "1")
	if CheckProgramAllowed(r, "ip"); r.failure != "" {
		t.Errorf("failed for a program that make test installs: %s", r.failure)
	}
	if CheckProgramAllowed(r, "haproxy"); !strings.Contains(r.failure, "needs haproxy") {
		t.Errorf("failure in make test is %q, want it to name the program", r.failure)
	}
}
