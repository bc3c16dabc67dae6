package lab

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"

	"github.com/baton-db/baton/test/lab/load"
)

// Demo demonstrates a failover in a temporary lab. While clients write, it kills the primary, waits
// for the failover, and then runs a switchover back to the original primary. It removes the lab at
// the end.
func Demo(ctx context.Context, o Options, out io.Writer) error {
	if err := WithLab(ctx, o, out, func(l *Lab) error { return l.runDemo(ctx, out) }); err != nil {
		return err
	}
	fmt.Fprintln(out, "\nThe lab was removed, including all its processes, namespaces and files.")
	return nil
}

func (l *Lab) runDemo(ctx context.Context, out io.Writer) error {
	printf := func(format string, args ...any) { fmt.Fprintf(out, format+"\n", args...) }
	first, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	printf("\n%s is the primary. Clients write through the VIPs %s and %s. Killing the server on %s now.", first,
		l.WriterVIPs()[0], l.WriterVIPs()[1], first)
	v, err := l.RunDrill(ctx, Fault{Name: "crash", MovesPrimary: true}, first, load.Options{})
	if err != nil {
		return err
	}
	if err := l.printSwitch(ctx, out, v); err != nil {
		return err
	}
	printf("\n%s has rejoined as a replica. Starting a switchover back to it while clients write.", first)
	back := Fault{Name: "switchover", MovesPrimary: true,
		inject: func(ctx context.Context, _ string) error { return l.Agents.Switchover(ctx, first) }}
	v2, err := l.RunDrill(ctx, back, v.Primary, load.Options{})
	if err != nil {
		return err
	}
	if err := l.printSwitch(ctx, out, v2); err != nil {
		return err
	}
	if lost := v.Lost + v2.Lost; lost > 0 || v.DoubleWriters+v2.DoubleWriters > 0 {
		return fmt.Errorf("%d acknowledged writes were lost, and %d were acknowledged while two servers accepted writes", lost,
			v.DoubleWriters+v2.DoubleWriters)
	}
	return nil
}

// printSwitch prints the timeline of the latest failover or switchover, and what the clients
// observed.
func (l *Lab) printSwitch(ctx context.Context, out io.Writer, v Verdict) error {
	cmd := exec.CommandContext(ctx, l.Binary, "history", "last", "--socket", l.ControlSocket(v.Primary))
	text, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("baton history: %w: %s", err, bytes.TrimSpace(text))
	}
	fmt.Fprintf(out, "\n%s\nClient results: outage of %.0f ms; %d writes acknowledged, %d lost, "+
		"%d acknowledged by two servers at the same time.\n%d new connections: %d failed, %d closed during login, %d took 1 s or more. The primary is now %s.\n",
		text, v.OutageMS, v.Acknowledged, v.Lost, v.DoubleWriters,
		v.Connects.Total, sumCounts(v.Connects.Failed), v.Connects.AbortedLogins, v.Connects.Slow, v.Primary)
	return nil
}

func sumCounts(byClass map[load.ErrorClass]int) int {
	sum := 0
	for _, n := range byClass {
		sum += n
	}
	return sum
}
