package gtid

import "testing"

func TestSet_AddsAndRemovesWildcardRanges(t *testing.T) {
	held, err := MustParse("0-1-49,0-2-373").ExtendToReceivedPosition("0-2-450")
	if err != nil {
		t.Fatal(err)
	}
	if got := held.WithoutWildcardRanges().String(); got != "0-1-49,0-2-450" {
		t.Errorf("got named transactions %s", got)
	}
	if tail := MustParse("0-1-400"); held.WithoutWildcardRanges().Contains(tail) || held.Contains(tail) {
		t.Errorf("%s contains %s, of which 50..373 are another server's", held, tail)
	}
	if got := held.WithWildcardRangesUpTo(MustParse("0-1-49,0-2-373")); !got.Contains(MustParse("0-1-400")) ||
		got.Contains(MustParse("0-3-451")) {
		t.Errorf("%s should cover up to 450 and no more", got)
	}
	mysql := MustParse("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5")
	if !mysql.WithoutWildcardRanges().Equal(mysql) || !mysql.WithWildcardRangesUpTo(mysql).Equal(mysql) {
		t.Error("a set of MySQL names everything and covers nothing")
	}
}

// A replica has applied up to 0-1-201 and received up to 0-2-205. The origin of 202 to 204 is known
// only once it has applied them.
func TestGTIDSet_DetectsTransactionsOfUnknownOrigin(t *testing.T) {
	executed := MustParse("0-1-201")
	received, err := executed.ExtendToReceivedPosition("0-2-205")
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		set, by Set
		want    bool
	}{
		"received transactions are not applied": {executed.Union(received), executed, true},
		"received transactions are applied":     {executed.Union(received), MustParse("0-1-203,0-2-205"), false},
		"named transactions are not covered":    {MustParse("0-1-203,0-2-205"), executed, false},
		"progress in another domain is ignored": {received, MustParse("0-1-201,7-1-900"), true},
		"a set of MySQL names everything":       {MustParse("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-9"), Set{}, false},
		"empty sets":                            {Set{}, Set{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := tt.set.HasWildcardRangeBeyond(tt.by); got != tt.want {
				t.Errorf("%s beyond %s: %t", tt.set, tt.by, got)
			}
		})
	}
}
