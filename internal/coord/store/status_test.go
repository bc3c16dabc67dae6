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

func TestALookAtTheStoreWritesNothingAndFindsAlarms(t *testing.T) {
	all := servers(t)
	b, c := dial(t, all[0], patience, all[0].Client, all[1].Client, all[2].Client), owner(t, all[0])
	ctx := within(t, patience)

	// Members that have just started write a few entries of their own.
	const looks = 50
	before := must(c.Status(ctx, all[0].Client))
	for range looks {
		must(b.Status(ctx))
	}
	if grown := must(c.Status(ctx, all[0].Client)).RaftIndex - before.RaftIndex; grown >= looks/2 {
		t.Errorf("in %d looks the store's log has grown by %d entries", looks, grown)
	}

	must(pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: before.Header.MemberId, Alarm: pb.AlarmType_NOSPACE}))
	if got, want := must(b.Status(ctx)).Alarms, []store.Alarm{{Member: all[0].Name, Kind: "NOSPACE"}}; !slices.Equal(got, want) {
		t.Errorf("the alarms are %v, want %v", got, want)
	}
}

func TestALookAtTheStoreUsesTheConnectionsThatThereAre(t *testing.T) {
	all := servers(t)
	var made atomic.Int64
	b := must(store.Dial(store.DialOptions{
		Endpoints: []string{all[0].Client, all[1].Client, all[2].Client}, TLS: all[0].tls(t),
		Dialer: func(ctx context.Context, address string) (net.Conn, error) {
			made.Add(1)
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}}))
	defer b.Close()

	const looks = 20
	for range looks {
		must(b.Status(within(t, patience)))
	}
	if n := made.Load(); n < int64(len(all)) || n >= looks {
		t.Errorf("%d looks at %d members made %d connections", looks, len(all), n)
	}
}
