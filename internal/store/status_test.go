package store_test

import (
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/baton-db/baton/internal/store"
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
