//go:build lab

package e2e_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/test/lab"
)

// TestFailover_FrozenSourceDoesNotDelayStopReplica reconnects the replicas to a frozen primary. A
// frozen server still accepts TCP connections but sends nothing, so the receiver waits for the
// handshake. STOP REPLICA then takes two seconds, even if the source's host is blocked afterwards.
// The agents avoid this delay by destroying the connection first.
func TestFailover_FrozenSourceDoesNotDelayStopReplica(t *testing.T) {
	for _, flavorName := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(flavorName, func(t *testing.T) { testFrozenSource(t, flavorName) })
	}
}

func testFrozenSource(t *testing.T, flavorName string) {
	l, ctx := startLab(t, lab.Options{Flavor: flavorName}), testContext(t)
	waitSteady(t, l)
	old := currentPrimary(t, l)
	reconnect := []string{"STOP SLAVE IO_THREAD", "START SLAVE IO_THREAD"}
	if flavorName == flavor.MySQL {
		reconnect = []string{"STOP REPLICA IO_THREAD", "START REPLICA IO_THREAD"}
	}
	mustInjectFault(t, l, "freeze", old)
	for _, n := range replicaNames(l, old) {
		if err := l.Servers.Exec(ctx, n, reconnect...); err != nil {
			t.Fatal(err)
		}
	}

	primary := waitForNewPrimary(t, l, old)
	var spans []timeline.Span
	err := waitStatus(ctx, l, "every replica has reported how long its receiver took to stop",
		[]string{primary}, func(st api.Status) error {
			var s timeline.Switch
			out, err := runBaton(t, l, primary, "history", fmt.Sprint(st.Epoch), "-o", "json") // fails until a node has saved its steps
			if err = cmp.Or(err, json.Unmarshal([]byte(out), &s)); err != nil {
				return err
			}
			spans = spans[:0]
			for _, span := range s.Spans {
				if span.Step == timeline.StepStopReceiver && span.Outcome == timeline.OutcomeOK {
					spans = append(spans, span)
				}
			}
			if len(spans) < 2 {
				return fmt.Errorf("only %d replicas have reported it", len(spans))
			}
			return nil
		})
	if err != nil {
		t.Fatal(err)
	}
	for _, span := range spans {
		t.Logf("%s: %.0f ms", span.Node, float64(time.Duration(span.Took))/float64(time.Millisecond))
		if time.Duration(span.Took) > 1500*time.Millisecond {
			t.Errorf("the receiver of %s took %s to stop, so it waited for the two-second timeout", span.Node, time.Duration(span.Took))
		}
	}
}
