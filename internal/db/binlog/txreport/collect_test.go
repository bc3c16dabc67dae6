package txreport

import "testing"

// TestAWholeImage: whether a version writes generated columns or leaves them out, a
// column whose value was given is never missed.
func TestAWholeImage(t *testing.T) {
	tbl := &table{Table: Table{Columns: []Column{{Name: "id"}, {Name: "virtual", Generated: true}, {Name: "v"},
		{Name: "stored", Generated: true}}}}
	for _, tt := range []struct {
		columns []int
		want    bool
	}{
		{[]int{1, 2, 3, 4}, true},
		{[]int{1, 3}, true},
		{[]int{1, 3, 4}, true},
		{[]int{1, 2, 4}, false},
		{[]int{1, 2}, false},
		{[]int{3}, false},
		{nil, false},
	} {
		var image []Cell
		for _, n := range tt.columns {
			image = append(image, Cell{Column: n})
		}
		if got := tbl.whole(image); got != tt.want {
			t.Errorf("columns %v: whole is %t", tt.columns, got)
		}
	}

	if unknown := new(table); !unknown.whole(nil) {
		t.Error("nothing can be missed of a table that nobody knows")
	}
}
