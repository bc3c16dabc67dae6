package drill

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/proc"
)

// serveVar makes this test binary a server that listens on a unix socket.
const serveVar = "BATON_DRILL_SERVE"

func TestMain(m *testing.M) {
	if IsMender() {
		os.Exit(Mend(os.Stdin, os.Stdout))
	}
	if socket := os.Getenv(serveVar); socket != "" {
		_ = os.Remove(socket)
		l, err := net.Listen("unix", socket)
		for err == nil {
			_, err = l.Accept()
		}
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// server starts one, and returns an order to do something to it.
func server(t *testing.T, d deed) order {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	start := exec.Command(self)
	start.Env = append(os.Environ(), serveVar+"="+socket)
	if err := start.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = start.Process.Kill(); _ = start.Wait() })
	o := order{Deed: d, Lasts: time.Hour, Socket: socket,
		Start: []string{"sh", "-c", serveVar + "=" + socket + " setsid " + self + " >/dev/null 2>&1 &"}}
	until(t, "the server listens", func() bool { o.Process, err = proc.BySocket(t.Context(), socket); return err == nil })
	return o
}

func until(t *testing.T, what string, is func() bool) {
	t.Helper()
	for limit := time.Now().Add(time.Minute); !is(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(limit) {
			t.Fatalf("not in a minute: %s", what)
		}
	}
}

func stopped(id proc.ID) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", id.PID))
	return err == nil && strings.Contains(string(stat), ") T ")
}

func TestWhoeverEndsTheDrillHasItMended(t *testing.T) {
	for name, end := range map[string]func(cancel func(), mender int){
		"a person who has had enough":  func(cancel func(), _ int) { cancel() },
		"somebody who ends the mender": func(_ func(), mender int) { _ = syscall.Kill(mender, syscall.SIGTERM) },
		"somebody who kills it":        func(_ func(), mender int) { _ = syscall.Kill(mender, syscall.SIGKILL) },
	} {
		t.Run(name, func(t *testing.T) {
			o := server(t, hang)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			done := make(chan error, 1)
			go func() { done <- o.haveDone(ctx) }()
			until(t, "the server hangs", func() bool { return stopped(o.Process) })
			end(cancel, menderOf(t))
			err := <-done
			if stopped(o.Process) {
				t.Errorf("it still hangs: %v", err)
			}
			if ctx.Err() != nil && !errors.Is(err, context.Canceled) {
				t.Errorf("who has had enough is told %v", err)
			}
		})
	}
}

// menderOf is this process's only child by that name.
func menderOf(t *testing.T) (pid int) {
	t.Helper()
	all, err := filepath.Glob("/proc/self/task/*/children")
	if err != nil {
		t.Fatal(err)
	}
	for _, children := range all {
		text, _ := os.ReadFile(children)
		for child := range strings.FieldsSeq(string(text)) {
			if name, _ := os.ReadFile("/proc/" + child + "/cmdline"); strings.HasPrefix(string(name), MenderName) {
				pid, _ = strconv.Atoi(child)
			}
		}
	}
	if pid == 0 {
		t.Fatal("there is no mender")
	}
	return pid
}

func TestAServerThatNobodyStartsIsStarted(t *testing.T) {
	o := server(t, kill)
	o.Lasts = 0
	if err := o.haveDone(t.Context()); err != nil {
		t.Fatal(err)
	}
	again, err := proc.BySocket(t.Context(), o.Socket)
	if err != nil || again == o.Process {
		t.Fatalf("it was %v and is %v, %v", o.Process, again, err)
	}
	if err := proc.Signal(again, syscall.SIGKILL); err != nil {
		t.Error(err)
	}
}

func TestAnOrderThatIsNoneBreaksNothing(t *testing.T) {
	for _, text := range []string{"", "{}\n", "kill\n", `{"deed": "flood"}` + "\n"} {
		var said strings.Builder
		if code := Mend(strings.NewReader(text), &said); code != 1 || !strings.Contains(said.String(), "error") {
			t.Errorf("%q: ended with %d and %s", text, code, said.String())
		}
	}
}
