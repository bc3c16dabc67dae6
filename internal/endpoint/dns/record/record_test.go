package record_test

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/dns/record"
)

var (
	db1, db2       = netip.MustParseAddr("10.77.0.11"), netip.MustParseAddr("10.77.0.12")
	foreignAddress = netip.MustParseAddr("192.0.2.1")
)

func testName() record.Name {
	return record.Name{Name: "db.example.org", Cluster: "shop", NodeOf: func(a netip.Addr) (cluster.NodeName, bool) {
		n, ok := map[netip.Addr]cluster.NodeName{db1: "db1", db2: "db2"}[a]
		return n, ok
	}}
}

func TestName_DerivesTargetFromDNSRecords(t *testing.T) {
	one := func(a netip.Addr, texts ...string) record.Records {
		return record.Records{Addresses: []netip.Addr{a}, TXTValues: texts}
	}
	const epochValue = "cluster=shop epoch=7 node=db1"
	for reason, tt := range map[string]struct {
		records record.Records
		node    cluster.NodeName
		epoch   cluster.Epoch
		wantErr string // empty if no error is expected
	}{
		"records written by Baton":   {one(db1, epochValue), "db1", 7, ""},
		"name does not exist":        {record.Records{}, "", 0, ""},
		"address changed externally": {one(db2, epochValue), "db2", 0, ""},
		"address of no node": {one(foreignAddress, epochValue), "", 0,
			"db.example.org points to 192.0.2.1, which is not the address of any node"},
		"missing epoch record": {one(db1), "db1", 0, "_baton.db.example.org has no TXT record written by Baton"},
		"foreign TXT record": {one(db1, "v=spf1 -all"), "db1", 0,
			"_baton.db.example.org contains \"v=spf1 -all\", which was not written by Baton"},
		"two TXT records": {one(db1, epochValue, epochValue), "db1", 0, "has 2 TXT records"},
		"name of another cluster": {one(db1, "cluster=crm epoch=9 node=db1"), "db1", 0,
			"belongs to cluster crm, not shop"},
		"two addresses": {record.Records{Addresses: []netip.Addr{db1, db2}, TXTValues: []string{epochValue}},
			"", 0, "has several addresses"},
		"epoch record without an address": {record.Records{TXTValues: []string{epochValue}}, "", 0,
			"has no address, although _baton.db.example.org shows that it was set"},
		"CNAME record": {record.Records{Alias: "x.example.org."}, "", 0, "is an alias for x.example.org"},
		"proxied record": {record.Records{Addresses: []netip.Addr{db1}, UnmanagedReason: "is proxied",
			TXTValues: []string{epochValue}}, "", 0, "db.example.org is proxied"},
	} {
		t.Run(reason, func(t *testing.T) {
			got, err := testName().TargetFromRecords(tt.records)
			if got.Node != tt.node || got.Epoch != tt.epoch {
				t.Errorf("Target() = %s with epoch %d", got, got.Epoch)
			}
			if tt.wantErr == "" && err != nil || tt.wantErr != "" &&
				(!errors.Is(err, endpoint.ErrUnmanagedTarget) || !strings.Contains(err.Error(), tt.wantErr)) {
				t.Errorf("got %v, want %q", err, tt.wantErr)
			}
		})
	}
}

func TestRecords_MatchesOnlyDesiredRecords(t *testing.T) {
	to := endpoint.Target{Epoch: 7, Node: "db1", Addresses: []netip.Addr{db1}}
	want, err := record.NewDesiredRecords("db.example.org", "shop", to, 5)
	if err != nil {
		t.Fatal(err)
	}
	held := record.Records{Addresses: []netip.Addr{db1}, TTL: 60, TXTValues: []string{want.EpochTXT.String()}}
	if !held.Matches(want) {
		t.Error("the records do not match, although only the TTL differs")
	}
	for reason, change := range map[string]func(*record.Records){
		"another address":       func(h *record.Records) { h.Addresses = []netip.Addr{db2} },
		"an additional address": func(h *record.Records) { h.Addresses = append(h.Addresses, db2) },
		"an alias":              func(h *record.Records) { h.Alias = "x." },
		"a proxy":               func(h *record.Records) { h.UnmanagedReason = "is proxied" },
		"another epoch":         func(h *record.Records) { h.TXTValues = []string{"cluster=shop epoch=6 node=db1"} },
		"no epoch record":       func(h *record.Records) { h.TXTValues = nil },
	} {
		h := held
		h.Addresses = append([]netip.Addr{}, held.Addresses...)
		if change(&h); h.Matches(want) {
			t.Errorf("records with %s match, want a mismatch", reason)
		}
	}

	if _, err := record.NewDesiredRecords("db.example.org", "shop", endpoint.Target{Node: "db1"}, 5); err == nil {
		t.Error("NewDesiredRecords accepted a node without an address")
	}
}

func TestTTLPolicy_UsesShortTTLAfterNewEpoch(t *testing.T) {
	l := record.TTLPolicy{Normal: time.Minute, AfterFailover: 5 * time.Second, FailoverWindow: 10 * time.Minute}
	start := cluster.Instant(time.Hour)
	for _, step := range []struct {
		after time.Duration
		epoch cluster.Epoch
		want  uint32
	}{
		{0, 7, 5}, {9 * time.Minute, 7, 5}, {10 * time.Minute, 7, 60}, {11 * time.Minute, 8, 5}, {20 * time.Minute, 8, 5},
		{22 * time.Minute, 8, 60}, {22 * time.Minute, 7, 60},
	} {
		if got := l.TTLFor(step.epoch, start.Add(step.after)); got != step.want {
			t.Errorf("epoch %d, %s after the start: %d s, want %d", step.epoch, step.after, got, step.want)
		}
	}
}
