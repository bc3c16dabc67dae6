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

// TestCertificatesThatRunOutMoveNoRole: those of all nodes do at the same moment, as they
// were made together. People are told, clients write on, and a person can still move the
// role.
func TestCertificatesThatRunOutMoveNoRole(t *testing.T) {
	rare(t)
	l, ctx := up(t, lab.Options{Defaults: true, CertificatesLast: time.Minute}), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	before, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}

	if err := lab.Until(ctx, "people are told that the certificates have expired", func(context.Context) error {
		if said := baton(t, l, primary, "status"); !strings.Contains(said, primary+".crt expired on") {
			return errors.New(said)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Watch(ctx, load.Options{}, 5*time.Second, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	after, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	if after.Epoch != before.Epoch {
		t.Errorf("%s was primary at epoch %d and well, and now it is %s at epoch %d: %s", primary, before.Epoch,
			after.Primary, after.Epoch, after.Detail)
	}

	if err := l.Agents.Switchover(ctx, replicas(l, primary)[0]); err != nil {
		t.Errorf("a switchover with expired certificates: %v", err)
	}
}
