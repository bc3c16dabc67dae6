package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestMain lets the test binary act as the supervisor of a job.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "supervise" {
		main()
		return
	}
	m.Run()
}

func TestSchedule_StartsLongestFirstWithinSlots(t *testing.T) {
	var tests []poolTest
	times := map[string]usage{}
	const exclusive, heavy = "TestLinkFlap_A", "TestWebUI_A"
	for name, seconds := range map[string]int{exclusive: 1, heavy: 10, "long": 30, "medium": 20, "TestSemiSync_A": 4, "TestSemiSync_B": 4, "short": 5} {
		tests, times[name] = append(tests, poolTest{name: name}), usage{wall: time.Duration(seconds) * time.Second}
	}
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		var mu sync.Mutex
		began, starts := time.Now(), map[string]float64{}
		schedule(planPool(tests, times, 3), 3, func(j poolJob) {
			mu.Lock()
			for _, test := range j.tests {
				starts[test.name] = time.Since(began).Seconds()
			}
			mu.Unlock()
			time.Sleep(j.expected)
		})
		want := map[string]float64{exclusive: 0, heavy: 1, "long": 1, "medium": 11, "TestSemiSync_A": 11, "TestSemiSync_B": 11, "short": 19}
		if fmt.Sprint(starts) != fmt.Sprint(want) || time.Since(began) != 31*time.Second {
			t.Errorf("got the starts %v and the end %s, want %v and 31s", starts, time.Since(began), want)
		}
	})
}

// The server of this test loses its parent, and computes until it has used one second of CPU time.
const orphanTest = `package orphan

import (
	"os/exec"
	"testing"
)

func TestServer(t *testing.T) { exec.Command("sh", "-c", "(ulimit -t 1; while :; do :; done) &").Output() }
`

func TestPool_ReportsFailuresOnceAndRecordsTimes(t *testing.T) {
	testsuite.RequireIntegration(t, "another Go build")
	enterDirectory(t, map[string]string{"go.mod": "module example.org/m\n", recordedTimesFile: "7 7 TestFails\n1 1 TestDeleted\n",
		"internal/core/failing/a_test.go": failingTests, "internal/core/orphan/a_test.go": orphanTest})
	all := []poolTest{{pkg: "internal/core/orphan"}, {pkg: "internal/core/orphan", version: version{"absent", "PATH", "absent"}}}
	for _, name := range []string{"TestPasses", "TestFails", "TestExits", "TestMissing"} {
		all = append(all, poolTest{pkg: "internal/core/failing", name: name, run: []string{name}})
	}

	var out strings.Builder
	err := runPool(all, []string{".*"}, &out)
	assertMatches(t, fmt.Sprint(err), `make test-system ONLY='TestExits TestFails TestMissing'`)
	assertMatches(t, out.String(), `PASS .* TestPasses`, `wrong value`, `last output`, `no test matches TestMissing`, `NOT TESTED: .* unpack absent`)
	if n := strings.Count(out.String(), "--- FAIL: TestFails"); n != 1 {
		t.Errorf("the failing test ran %d times", n)
	}

	if err := recordTimes(all); err != nil {
		t.Fatal(err)
	}
	times, err := readTimes(recordedTimesFile)
	if err != nil || len(times) != 3 || times["TestFails"].wall != 7*time.Second || times["internal/core/orphan"].cpu < time.Second {
		t.Errorf("got %v (error: %v), want TestPasses, the old time of TestFails, and the CPU time of the orphan", times, err)
	}
	assertMatches(t, fmt.Sprint(runPool(all, []string{"TestPasses TestTypo"}, &out)), `no test matches TestTypo`)
}

func TestSupervise_KillsAllProcessesOfJobAfterTimeout(t *testing.T) {
	testsuite.RequireIntegration(t, "a third-party program")
	// The output ends only when the detached process has exited too.
	out, err := exec.Command("/proc/self/exe", "supervise", "200ms", "sh", "-c", "setsid -f sleep 3600; sleep 3600").CombinedOutput()
	if err == nil {
		t.Error("the job passed")
	}
	assertMatches(t, string(out), `timeout: killing`)
}

func TestSchedule_AddsExtraJobOnlyIfCPUsHaveRoom(t *testing.T) {
	light, busy := poolJob{slots: 1, expected: time.Minute, cpu: time.Second}, poolJob{slots: 1, expected: time.Minute, cpu: time.Minute}
	heavy, exclusive := light, light
	heavy.slots, exclusive.slots = 2, 3
	bursty := light
	bursty.tests = []poolTest{{name: "TestChaosMatrix_MySQLPairPart1"}}
	for _, tt := range []struct {
		jobs []poolJob
		want time.Duration
	}{
		{[]poolJob{light, light, light, light}, time.Minute},
		{[]poolJob{light, light, light, light, light}, 2 * time.Minute},
		{[]poolJob{busy, light, light, light}, time.Minute},
		{[]poolJob{busy, busy, light, light}, 2 * time.Minute},
		{[]poolJob{busy, light, light, busy}, 2 * time.Minute},
		{[]poolJob{bursty, bursty, bursty, light}, 2 * time.Minute},
		{[]poolJob{bursty, bursty, light, light}, time.Minute},
		{[]poolJob{exclusive, light}, 2 * time.Minute},
		{[]poolJob{heavy, heavy, light, light, light, light}, 2 * time.Minute},
	} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			start := time.Now()
			schedule(tt.jobs, 3, func(j poolJob) { <-time.After(j.expected) })
			if got := time.Since(start); got != tt.want {
				t.Errorf("%#v took %s, want %s", tt.jobs, got, tt.want)
			}
		})
	}
}
