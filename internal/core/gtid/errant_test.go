package gtid

import "testing"

func TestFindErrant_LooksInsideWildcardRangeOnlyWithEvidence(t *testing.T) {
	for name, tt := range map[string]struct{ replica, primary, want string }{
		"no wildcard range":                       {"0-1-105", "0-1-100,0-2-200", "0-1-101..105"},
		"an old primary's last writes":            {"0-1-50,0-2-105", "0-*-300,0-1-400,0-2-100,0-3-300", "0-2-101..105"},
		"a write on a replica":                    {"0-1-100,0-2-101", "0-*-300,0-1-100,0-3-400", "0-2-101..101"},
		"a lagging replica":                       {"0-1-100,0-2-150", "0-*-300,0-1-100,0-2-400", ""},
		"older than the primary's backup":         {"0-1-100,0-2-150", "0-*-300,0-3-400", ""},
		"a stale entry from before a dump":        {"0-1-100,0-2-350", "0-*-300,0-1-3,0-2-400", ""},
		"history from before the primary's state": {"0-9-20,0-2-105", "0-*-300,0-2-100,0-3-400", "0-2-101..105"},
		"another domain is no evidence":           {"0-2-105,1-1-7", "0-*-300,0-3-400,1-1-7", ""},
	} {
		if got := MustParse(tt.replica).FindErrant(MustParse(tt.primary)).String(); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
