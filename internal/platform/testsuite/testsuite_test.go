package testsuite

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"
)

type resultRecorder struct {
	testing.TB
	result string
}

func (r *resultRecorder) Fatalf(format string, args ...any) { r.end("fail: "+format, args...) }
func (r *resultRecorder) Skipf(format string, args ...any)  { r.end("skip: "+format, args...) }

func (r *resultRecorder) end(format string, args ...any) {
	r.result = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func assertResult(t *testing.T, want string, test func(testing.TB)) {
	t.Helper()
	r := &resultRecorder{TB: t, result: "run"}
	var wg sync.WaitGroup
	wg.Go(func() { test(r) })
	wg.Wait()
	if r.result != want {
		t.Errorf("got %q, want %q", r.result, want)
	}
}

func TestRequireIntegration_SkipsWithoutTagEvenInCI(t *testing.T) {
	defer func(before bool) { isIntegration = before }(isIntegration)
	t.Setenv(RequireEnv, Capabilities)
	isIntegration = false
	assertResult(t, "skip: needs root (-tags integration)", RequireRoot)
	isIntegration = true
	assertResult(t, "run", func(t testing.TB) { RequireIntegration(t, "a server") })
}

func TestSkipMissing_FailsIfRequired(t *testing.T) {
	test := func(t testing.TB) { SkipMissing(t, "mysql", "no %s", "server") }
	t.Setenv(RequireEnv, "mysql-8.4")
	assertResult(t, "skip: NOT TESTED: no server", test)
	t.Setenv(RequireEnv, "mariadb mysql")
	assertResult(t, "fail: NOT TESTED, but BATON_REQUIRE lists mysql: no server", test)
}

func TestWaitUntil_FailsOnlyAfterTimeout(t *testing.T) {
	for calls, want := range map[int]string{3: "run", 4: "fail: timed out after 5s: no response"} {
		RunInVirtualTime(t, func(t *testing.T) {
			assertResult(t, want, func(t testing.TB) {
				WaitUntil(t, 5*time.Second, 2*time.Second, func() bool { calls--; return calls == 0 }, func() string { return "no response" })
			})
		})
	}
}
