package mariadb

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/gtid"
)

func TestPositionToWaitFor_ReturnsNewestGTIDOfEachDomain(t *testing.T) {
	for set, want := range map[string]string{
		"":                           "",
		"0-1-100":                    "0-1-100",
		"0-1-100,0-2-101":            "0-2-101",
		"0-1-101..105,1-7-9":         "0-1-105,1-7-9",
		"5-1-3,0-1-4,10-1-5":         "0-1-4,5-1-3,10-1-5",
		"0-1-18446744073709551615":   "0-1-18446744073709551615",
		"4294967295-4294967295-1..2": "4294967295-4294967295-2",
	} {
		if got := positionToWaitFor(gtid.MustParse(set)); got != want {
			t.Errorf("%s: %s, want %s", set, got, want)
		}
	}
}

// relayEvents builds rows of SHOW RELAYLOG EVENTS from pairs of event type and description.
func relayEvents(rows ...[2]string) (events []map[string]string) {
	for i, r := range rows {
		events = append(events, map[string]string{"Log_name": "relay.000002", "Pos": string(rune('1' + i)),
			"Event_type": r[0], "Info": r[1]})
	}
	return events
}

func TestRelayScan_CountsOnlyCompleteTransactions(t *testing.T) {
	var c relayScan
	for _, e := range relayEvents(
		[2]string{"Format_desc", ""},
		[2]string{"Gtid", "BEGIN GTID 0-1-5"}, [2]string{"Query", "use `app`; insert …"},
		[2]string{"Xid", "COMMIT /* xid=1 */"},
		[2]string{"Gtid", "GTID 0-1-6"}, [2]string{"Query", "use `app`; create table t (v int)"},
		[2]string{"Gtid", "BEGIN GTID 0-2-7 cid=3"}, [2]string{"Query", "COMMIT"},
		[2]string{"Gtid", "BEGIN GTID 0-1-8"}, [2]string{"Write_rows_v1", ""},
	) {
		c.addEvent(e)
	}

	want := []relayTransaction{{"0-1-5", logPosition{"relay.000002", 2}}, {"0-1-6", logPosition{"relay.000002", 5}},
		{"0-2-7", logPosition{"relay.000002", 7}}}
	if diff := cmp.Diff(want, c.transactions, cmp.AllowUnexported(relayTransaction{}, logPosition{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for applied, want := range map[string]logPosition{
		"0-1-4": {"relay.000002", 2}, "0-1-5": {"relay.000002", 5}, "0-1-6": {"relay.000002", 7},
		"1-1-99": {"relay.000002", 2},
	} {
		if at, ok := c.firstUnappliedPosition(applied, applied); !ok || at != want {
			t.Errorf("firstUnapplied(%s) returned the wrong position %v", applied, at)
		}
	}

	// Only the same GTID in the binary log shows that a transaction was applied. A write on the
	// replica (server 9) does not.
	for logged, want := range map[string]logPosition{"0-1-6": {"relay.000002", 7}, "0-9-6": {"relay.000002", 5}, "0-9-8": {"relay.000002", 5}} {
		if at, ok := c.firstUnappliedPosition("0-1-5", logged); !ok || at != want {
			t.Errorf("with gtid_binlog_pos %s, the position is %v, want %v", logged, at, want)
		}
	}

	if at, ok := c.firstUnappliedPosition("0-2-7", "0-2-7"); ok {
		t.Errorf("firstUnapplied returned %v although all transactions are applied", at)
	}
}

func TestNextRelayLogName_IncrementsFileNumber(t *testing.T) {
	for file, want := range map[string]string{
		"db1-relay-bin.000001": "db1-relay-bin.000002",
		"a.b.000999":           "a.b.001000",
		"relay.999999":         "relay.1000000",
	} {
		if got := nextRelayLogName(file); got != want {
			t.Errorf("nextRelayLogName(%s) = %s, want %s", file, got, want)
		}
	}
}
