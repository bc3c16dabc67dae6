package txreport

import "testing"

// TestIsFullRowImage_IgnoresGeneratedColumns checks that a missing regular column is always detected,
// whether or not the server logs generated columns.
func TestIsFullRowImage_IgnoresGeneratedColumns(t *testing.T) {
	tbl := &namedTable{Table: Table{Columns: []Column{{Name: "id"}, {Name: "virtual", Generated: true}, {Name: "v"},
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
		var image []ColumnValue
		for _, n := range tt.columns {
			image = append(image, ColumnValue{Column: n})
		}
		if got := tbl.isFullImage(image); got != tt.want {
			t.Errorf("columns %v: isFullImage returned %t", tt.columns, got)
		}
	}

	if unknown := new(namedTable); !unknown.isFullImage(nil) {
		t.Error("want a full image for a table with unknown columns")
	}
}
