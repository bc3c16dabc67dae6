//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestSeries_ChartDataMatchesLoadAndSurvivesAgentRestart compares the data of the web UI's charts
// with a known load.
func TestSeries_ChartDataMatchesLoadAndSurvivesAgentRestart(t *testing.T) {
	t.Parallel()
	l, ctx := startLab(t, lab.Options{}), testContext(t)
	primary := currentPrimary(t, l)
	next, late := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	awaitSeries := func(what string, isReached func(api.Series) bool) {
		t.Helper()
		waitForCondition(t, what, func(ctx context.Context) error {
			c := api.NewClient(l.ControlSocket(late))
			defer c.Close()
			s, err := c.LoadSeries(ctx)
			if err == nil && (len(s.Samples) == 0 || !isReached(s)) {
				err = fmt.Errorf("the series is %+v", s)
			}
			return err
		})
	}

	const workers, idle, writesPerSecond = 4, 20, 40
	clients, err := l.Load.Start(ctx, load.Options{Workers: workers, WriteInterval: workers * time.Second / writesPerSecond, PlainClients: -1, IdleConns: idle})
	noError(t, err)
	defer clients.Stop()
	release, err := holdSessionLock(ctx, l, late, "FLUSH TABLES WITH READ LOCK")
	noError(t, err)
	defer release()
	blockedAt := time.Now()
	var first api.Sample
	awaitSeries("a sample shows the load and the lag", func(s api.Series) bool {
		first = s.Samples[len(s.Samples)-1]
		lag := first.At.Sub(blockedAt)
		return first.WriteRate != nil && math.Abs(*first.WriteRate-writesPerSecond) < writesPerSecond/4 &&
			first.Connections != nil && *first.Connections == workers+idle &&
			lag > 2*lagTolerance && math.Abs(first.LagSeconds[cluster.NodeName(late)]-lag.Seconds()) < lagTolerance.Seconds()
	})
	release()

	retryBatonUntilSuccess(t, l, primary, "switchover", "--to", next)
	noError(t, l.Agents.Stop(ctx, late))
	noError(t, l.Agents.Start(ctx, late))
	awaitSeries("the restarted agent has the earlier samples and the switchover", func(s api.Series) bool {
		return s.Samples[0].At.Before(first.At) && slices.ContainsFunc(s.Switches, func(m api.SeriesMark) bool {
			return m.Planned && string(m.From) == primary && string(m.To) == next
		})
	})
}
