package storetest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

func (r *Harness) etcdClients() (all []*store.Etcd) {
	for _, b := range r.Backends {
		all = append(all, b.(*store.Etcd))
	}
	return all
}

func testStatus(t *testing.T, r *Harness) {
	for i, b := range r.etcdClients() {
		eventually(t, fmt.Sprintf("status through backend %d", i), func(ctx context.Context) error {
			s, err := b.Status(ctx)
			if err != nil {
				return err
			}
			if s.Leader == "" || s.HealthyVoters() != 3 || len(s.Members) != 3 || len(s.Alarms) != 0 {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
	}
}

func testMoveLeader(t *testing.T, r *Harness) {
	ctx := timeoutContext(t)
	s := r.newStorePerBackend(t)
	rev := mustWrite(t)(s[0].SwapRecord(ctx, 0, nil, newClusterRecord(1)))
	for round := range 3 {
		st, err := r.etcdClients()[0].Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		to := st.Members[round].Name
		eventually(t, "move the leadership to "+to, func(ctx context.Context) error {
			var errs []error // an embedded member can transfer the leadership only while it is the leader
			for _, b := range r.etcdClients() {
				call, cancel := context.WithTimeout(ctx, 5*time.Second)
				err := b.MoveLeader(call, to)
				cancel()
				if err == nil {
					return nil
				}
				errs = append(errs, err)
			}
			return errors.Join(errs...)
		})

		eventually(t, "all members report the leader "+to, func(ctx context.Context) error {
			for _, b := range r.etcdClients() {
				if st, err := b.Status(ctx); err != nil || st.Leader != to {
					return fmt.Errorf("leader %q, %v", st.Leader, err)
				}
			}
			return nil
		})

		for i, one := range s {
			if _, err := one.RenewLease(ctx, rev, newLease(uint64(round*10+i))); err != nil {
				t.Errorf("lease renewal failed after the leadership transfer: %v", err)
			}
		}
	}
}

// testQuorumLoss stops a majority of the members while calls and a watch are active.
func testQuorumLoss(t *testing.T, r *Harness) {
	s := r.newStore(t, 0, store.Options{})
	rev := mustWrite(t)(s.SwapRecord(timeoutContext(t), 0, nil, newClusterRecord(1)))
	mustWrite(t)(s.RenewLease(timeoutContext(t), rev, newLease(1)))
	mustWrite(t)(s.PutRequest(timeoutContext(t), newRequest("asked")))
	w := startWatch(t, s, rev)
	r.LoseQuorum(t)
	lost := true
	defer func() {
		if lost {
			r.RestoreQuorum(t)
		}
	}()

	call := func(name string, write bool, do func(ctx context.Context) error) error {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		over := make(chan error, 1)
		go func() { over <- do(ctx) }()
		select {
		case err := <-over:
			if !errors.Is(err, store.ErrNoQuorum) || errors.Is(err, store.ErrConflict) {
				t.Errorf("%s: %v", name, err)
			}
			if !write && errors.Is(err, store.ErrOutcomeUnknown) {
				t.Errorf("%s: a read must not return ErrOutcomeUnknown: %v", name, err)
			}
			return err
		case <-time.After(testTimeout):
			t.Errorf("%s did not return", name)
			return nil
		}
	}
	swapped := call("swap", true, func(ctx context.Context) error {
		_,
			err := s.SwapRecord(ctx, rev, nil, newClusterRecord(2))
		return err
	})
	for range 3 {
		call("renew", true, func(ctx context.Context) error { _, err := s.RenewLease(ctx, rev, newLease(2)); return err })
		call("read", false, func(ctx context.Context) error { _, err := s.ReadLease(ctx); return err })
	}
	call("list", false, func(ctx context.Context) error { _, err := s.Snapshot(ctx); return err })
	call("delete", true, func(ctx context.Context) error { return s.DeleteRequest(ctx, "never-requested") })

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	st, err := r.etcdClients()[0].Status(ctx)
	cancel()
	if err != nil || len(st.Members) != 3 || st.HealthyVoters() != 1 {
		t.Errorf("unexpected store status without a quorum: %+v, %v", st, err)
	}

	r.RestoreQuorum(t)
	lost = false
	var now store.Entry[cluster.Record]
	eventually(t, "the store responds again", func(ctx context.Context) error {
		call, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		got, err := s.Snapshot(call)
		now = got.Record
		return err
	})
	switch happened := now.Rev != rev; {
	case happened && !errors.Is(swapped, store.ErrOutcomeUnknown):
		t.Errorf("the swap was applied but reported as not applied: %v", swapped)
	case happened && now.Value.Epoch != 2:
		t.Errorf("unexpected cluster record after the recovery: %+v", now)
	}
	var next cluster.Revision
	eventually(t, "a swap succeeds again", func(ctx context.Context) error {
		call, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		got, err := s.Snapshot(call)
		if err == nil {
			next, err = s.SwapRecord(call, got.Record.Rev, nil, newClusterRecord(3))
		}
		return err
	})
	w.readUntil("the change after the recovery", func() bool { return w.observedState.Record.Rev >= next && w.observedState.Record.Value.Epoch == 3 })
}
