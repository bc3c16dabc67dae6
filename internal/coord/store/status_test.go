package store_test

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/baton-db/baton/internal/coord/store"
)

func TestStatus_WritesNothingAndReportsAlarms(t *testing.T) {
	all := startEtcdCluster(t)
	b, c := dial(t, all[0], testTimeout, all[0].Client, all[1].Client, all[2].Client), adminClient(t, all[0])
	ctx := timeoutContext(t, testTimeout)

	// Members that have just started write a few entries of their own.
	const polls = 50
	before := must(c.Status(ctx, all[0].Client))
	for range polls {
		must(b.Status(ctx))
	}
	if grown := must(c.Status(ctx, all[0].Client)).RaftIndex - before.RaftIndex; grown >= polls/2 {
		t.Errorf("%d Status calls added %d entries to the Raft log", polls, grown)
	}

	must(pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: before.Header.MemberId, Alarm: pb.AlarmType_NOSPACE}))
	if got, want := must(b.Status(ctx)).Alarms, []store.Alarm{{Member: all[0].Name, Kind: "NOSPACE"}}; !slices.Equal(got, want) {
		t.Errorf("the alarms are %v, want %v", got, want)
	}
}

func TestStatus_ReusesConnections(t *testing.T) {
	all := startEtcdCluster(t)
	var made atomic.Int64
	b := must(store.Dial(store.DialOptions{
		Endpoints: []string{all[0].Client, all[1].Client, all[2].Client}, TLS: all[0].clientTLS(t),
		Dialer: func(ctx context.Context, address string) (net.Conn, error) {
			made.Add(1)
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}}))
	defer b.Close()

	const polls = 20
	for range polls {
		must(b.Status(timeoutContext(t, testTimeout)))
	}
	if n := made.Load(); n < int64(len(all)) || n >= polls {
		t.Errorf("%d Status calls on %d members opened %d connections", polls, len(all), n)
	}
}
