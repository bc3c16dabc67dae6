package e2e_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestCertificateExpiry_CausesNoFailover lets the certificates of all nodes expire at the same
// time, because they were created together. The status must report the expiry, clients must keep
// writing, and a switchover must still work.
func TestCertificateExpiry_CausesNoFailover(t *testing.T) {
	skipUnlessExtendedRun(t)
	l, ctx := startLab(t, lab.Options{Defaults: true, CertificateValidity: time.Minute}), testContext(t)
	waitSteady(t, l)
	primary := currentPrimary(t, l)
	before, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}

	if err := lab.WaitUntil(ctx, "the status reports that the certificates have expired", func(context.Context) error {
		if output := mustRunBaton(t, l, primary, "status"); !strings.Contains(output, primary+".crt expired on") {
			return errors.New(output)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.RunAndEvaluate(ctx, load.Options{}, 5*time.Second, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	after, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	if after.Epoch != before.Epoch {
		t.Errorf("unexpected failover from healthy primary %s (epoch %d) to %s (epoch %d): %s", primary, before.Epoch,
			after.Primary, after.Epoch, after.Detail)
	}

	if err := l.Agents.Switchover(ctx, replicaNames(l, primary)[0]); err != nil {
		t.Errorf("switchover with expired certificates failed: %v", err)
	}
}
