package gtid

import "testing"

func TestGTIDSet_CountsTransactionsThatOtherSetLacks(t *testing.T) {
	for name, tt := range map[string]struct {
		primary, replica string
		want             uint64
	}{
		"nothing":                                    {"0-1-100", "0-1-100", 0},
		"some":                                       {"0-1-100", "0-1-97", 3},
		"empty replica":                              {"0-1-100", "", 100},
		"one transaction that skips numbers":         {"0-1-1000000100", "0-1-100", 1},
		"transactions before and after a gap":        {"0-1-1000002544", "0-1-97", 2448},
		"two gaps":                                   {"0-1-2000010073", "0-1-50", 10025},
		"the first transaction of a new primary":     {"0-1-900,0-2-1001", "0-1-1000,0-2-300", 1},
		"a new primary that skipped numbers":         {"0-1-1000,0-2-1000001003", "0-1-1000", 4},
		"transactions of two primaries count once":   {"0-1-110,0-2-120", "0-1-100", 20},
		"in two domains":                             {"0-1-110,1-1-7", "0-1-100,1-1-5", 12},
		"a range covered by a backup is not missing": {"0-1-110", "0-*-108", 2},
		"MySQL names each transaction": {"3e11fa47-71ca-11e1-9e33-c80aa9429562:1-100",
			"3e11fa47-71ca-11e1-9e33-c80aa9429562:1-90:95", 9},
		"the replica is ahead of the primary": {"0-1-100", "0-1-100,0-2-105", 0},
	} {
		t.Run(name, func(t *testing.T) {
			if got := MustParse(tt.primary).CountMissingFrom(MustParse(tt.replica)); got != tt.want {
				t.Errorf("%s is ahead of %s by %d, want %d", tt.primary, tt.replica, got, tt.want)
			}
		})
	}
}
