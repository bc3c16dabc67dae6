package dbtest

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
)

// serverProcess is one process of a test server, from start to exit.
type serverProcess struct {
	pid    int
	exited chan struct{}
}

// signalAndWait sends a signal to the process and waits for it to exit.
func (p *serverProcess) signalAndWait(sig syscall.Signal) {
	select {
	case <-p.exited:
		return
	default:
	}
	// The process has not been reaped yet, so its PID cannot have been reused.
	_ = syscall.Kill(p.pid, sig)
	<-p.exited
}

// startProcess starts the server and waits until it logs that it is ready for connections.
func startProcess(cmd *exec.Cmd) (*serverProcess, error) {
	log, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}

	// The kernel kills the server when the thread that started it exits, and therefore also when
	// the test binary is killed. The goroutine stays locked to that thread until the server exits.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p := &serverProcess{exited: make(chan struct{})}
	up := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.exited)
		if err := cmd.Start(); err != nil {
			up <- fmt.Errorf("start the server: %w", err)
			return
		}
		p.pid = cmd.Process.Pid
		watchLog(log, up)
		_ = cmd.Wait() // tests kill servers on purpose, so the exit status is ignored
	}()

	if err := <-up; err != nil {
		<-p.exited
		return nil, err
	}
	return p, nil
}

// watchLog reads a server's log to the end. It sends nil on the channel when the server is ready,
// or an error if the server exits before that.
func watchLog(log io.Reader, up chan<- error) {
	var seen []string
	ready := false
	lines := bufio.NewScanner(log)
	for lines.Scan() {
		if !ready {
			seen = append(seen, lines.Text())
		}
		if !ready && strings.Contains(lines.Text(), "ready for connections") {
			ready = true
			seen = nil
			up <- nil
		}
	}

	if !ready {
		up <- fmt.Errorf("the server exited during startup:\n%s", strings.Join(seen, "\n"))
	}
}
