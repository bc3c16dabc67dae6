package gtid

import "testing"

func mustParsePosition(t *testing.T, text string) Set {
	t.Helper()
	s, err := Set{}.ExtendToReceivedPosition(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestExtendToReceivedPosition_ParsesGTIDPositions(t *testing.T) {
	for name, tt := range map[string]struct{ text, want string }{
		"a position covers its domain":           {"0-1-100", "0-*-100,0-1-100"},
		"each domain is covered separately":      {"1-7-5, 0-1-100", "0-*-100,0-1-100,1-*-5,1-7-5"},
		"an empty one covers nothing":            {"", ""},
		"number 0 covers nothing":                {"0-1-0", ""},
		"a position of MySQL is a set":           {uuidA + ":1-5", uuidA + ":1-5"},
		"an empty line from a server is nothing": {"\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := mustParsePosition(t, tt.text).String(); got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}

	for name, text := range map[string]string{
		"two GTIDs in one domain":           "0-1-100,0-2-50",
		"a range is not a position":         "0-1-5..9",
		"a covered range is not a position": "0-*-5",
		"half a GTID":                       "0-1",
	} {
		t.Run(name, func(t *testing.T) {
			if s, err := (Set{}).ExtendToReceivedPosition(text); err == nil {
				t.Errorf("read as %q", s)
			}
		})
	}
}

// The test compares the transactions of two servers. Each is given as gtid_binlog_state,
// gtid_slave_pos and, if known, the first logged GTID.
func TestExecutedGTIDSets_AreComparableAcrossServers(t *testing.T) {
	type server struct{ state, slavePos, oldest string }
	for name, tt := range map[string]struct {
		a, b     server
		contains bool
		missing  string // the transactions of b that a lacks
	}{
		"a restored server has the backup's transactions": {
			server{"", "0-1-100", ""}, server{"0-1-100", "", ""}, true, ""},
		"a restored server has earlier transactions of other servers": {
			server{"0-1-120", "0-1-120", ""}, server{"0-1-120,0-3-50", "", ""}, true, ""},
		"a covered range does not make another server look behind": {
			server{"0-1-100", "", ""}, server{"", "0-1-100", ""}, true, ""},
		"only transactions written after the restore are missing elsewhere": {
			server{"0-1-100", "", ""}, server{"0-2-103", "0-1-100", "0-2-101"}, false, "0-2-103"},
		"a restored server lacks transactions after the backup": {
			server{"", "0-1-100", ""}, server{"0-1-105", "", ""}, false, "0-1-101..105"},
		"an errant write after the backup is detected": {
			server{"0-1-200", "0-1-200", "0-1-101"}, server{"0-1-100,0-3-101", "", ""}, false, "0-3-101..101"},
		"an errant write within a covered range is not detected": {
			server{"0-1-200", "0-1-200", ""}, server{"0-1-100,0-3-101", "", ""}, true, ""},
		"a former replica that became primary covers no more than it replicated": {
			server{"0-2-110,0-1-100", "0-1-100", ""}, server{"0-1-105", "", ""}, false, "0-1-101..105"},
		"one domain does not cover another": {
			server{"", "0-1-100", ""}, server{"1-1-5", "", ""}, false, "1-1-5"},
	} {
		t.Run(name, func(t *testing.T) {
			read := func(s server) Set {
				set, err := ParseExecuted(s.state, s.slavePos, s.oldest)
				if err != nil {
					t.Fatal(err)
				}
				return set
			}
			a, b := read(tt.a), read(tt.b)
			if got := a.Contains(b); got != tt.contains {
				t.Errorf("%s contains %s: %t", a, b, got)
			}
			if got := b.Subtract(a).String(); got != tt.missing {
				t.Errorf("%s lacks %q of %s, want %q", a, got, b, tt.missing)
			}
		})
	}
}

func TestParseExecuted_ErrorNamesInvalidInput(t *testing.T) {
	for _, tt := range [][4]string{
		{"x", "", "", "parse gtid_binlog_state: "},
		{"", "0-1-5,0-2-6", "", "parse gtid_slave_pos: "},
		{"", "", "0-1", "parse the GTID position of the oldest binary log: "},
	} {
		if _, err := ParseExecuted(tt[0], tt[1], tt[2]); err == nil || err.Error()[:len(tt[3])] != tt[3] {
			t.Errorf("%q: %v", tt, err)
		}
	}
}

func TestExtendToReceivedPosition_AddsOnlyGTIDsNewerThanExecutedSet(t *testing.T) {
	for name, tt := range map[string]struct{ executed, io, want string }{
		"the range between executed and received is covered": {"0-1-60", "0-1-120", "0-*-61..120,0-1-120"},
		"the position is from another server":                {"0-1-60", "0-2-120", "0-*-61..120,0-1-60,0-2-120"},
		"nothing was received":                               {"0-1-60", "0-1-60", "0-1-60"},
		"the receiver has not started":                       {"0-1-60", "", "0-1-60"},
		"an old reading changes nothing":                     {"0-1-60", "0-1-50", "0-1-60"},
		"a server that had nothing":                          {"", "0-1-5", "0-*-5,0-1-5"},
		"another domain":                                     {"0-1-60", "0-1-60,1-1-3", "0-1-60,1-*-3,1-1-3"},
		"MySQL names the received transactions":              {uuidA + ":1-5", uuidA + ":4-9", uuidA + ":1-9"},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := MustParse(tt.executed).ExtendToReceivedPosition(tt.io)
			if err != nil {
				t.Fatal(err)
			}
			if got := s.String(); got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}

	if s, err := MustParse("0-1-5").ExtendToReceivedPosition("0-1-6,0-1-7"); err == nil {
		t.Errorf("two of one domain: %s", s)
	}
	behind, _ := MustParse("0-1-60").ExtendToReceivedPosition("0-1-120")
	if !behind.Contains(MustParse("0-2-61..80")) || behind.Contains(MustParse("0-3-59..59")) {
		t.Errorf("%s covers the wrong part", behind)
	}

	// A primary that started to write at 61 lists these transactions as 0-2-120.
	if behind, _ = MustParse("0-1-60").ExtendToReceivedPosition("0-2-120"); !behind.Contains(MustParse("0-1-60,0-2-120")) {
		t.Errorf("%s seems to lack some of what it received", behind)
	}
}

func TestParseTransaction_AcceptsOnlySingleGTID(t *testing.T) {
	for text, want := range map[string]string{
		"0-1-105":      "0-1-105..105",
		" 0-1-1\n":     "0-1-1",
		uuidA + ":7":   uuidA + ":7",
		uuidA + ":t:7": uuidA + ":t:7",
	} {
		s, err := ParseTransaction(text)
		if err != nil || s.String() != want || s.Count() != 1 {
			t.Errorf("%q: %q, %v", text, s, err)
		}
	}

	for _, text := range []string{"", "0-1-0", "0-1", "0-1-5,0-1-6", "0-1-5..6", uuidA + ":1-2", uuidA} {
		if s, err := ParseTransaction(text); err == nil {
			t.Errorf("%q is read as the transaction %q", text, s)
		}
	}
}

func TestHasSameLastGTIDs_ComparesNewestTransactions(t *testing.T) {
	before, after := MustParse("0-1-24,0-2-33"), MustParse("0-1-24,0-2-33,0-3-34")
	primary, err := ParseExecuted("0-1-24,0-2-33", "0-1-24", "")
	if err != nil {
		t.Fatal(err)
	}
	errant := after.Subtract(primary)
	if errant.String() != "0-3-25..34" {
		t.Fatalf("what the primary lacks is %s", errant)
	}
	if all := before.Union(errant); !after.HasSameLastGTIDs(all) || !all.HasSameLastGTIDs(after) {
		t.Errorf("%s does not end as %s", after, all)
	}
	for _, other := range []string{"0-1-24,0-2-33", "0-1-24,0-2-33,0-3-35", "0-1-24,0-2-34", "1-1-24,0-2-33,0-3-34"} {
		if o := MustParse(other); after.HasSameLastGTIDs(o) || o.HasSameLastGTIDs(after) {
			t.Errorf("%s ends as %s", after, o)
		}
	}
}
