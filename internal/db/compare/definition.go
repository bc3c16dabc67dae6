package compare

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const kindTable = "table"

var errSchemaChanged = notCompared(SchemaChanged, "DDL ran during the comparison: try again")

// definition describes a table in a form that does not depend on the server version.
type definition struct {
	Kind          string       `json:"kind,omitempty"` // table, view or sequence; empty if nothing has the name
	Engine        string       `json:"engine,omitempty"`
	Created       string       `json:"created,omitempty"` // changes if another table gets the name
	EstimatedRows int64        `json:"estimated_rows,omitempty"`
	Columns       []column     `json:"columns,omitempty"`
	Indexes       []index      `json:"indexes,omitempty"`
	ForeignKeys   []foreignKey `json:"foreign_keys,omitempty"`
}

type column struct {
	Name          string `json:"name"`
	Position      int    `json:"position"`
	Type          string `json:"type"`
	Collation     string `json:"collation,omitempty"`
	Default       string `json:"default,omitempty"`
	Nullable      bool   `json:"nullable,omitempty"`
	Virtual       bool   `json:"virtual,omitempty"`
	AutoIncrement bool   `json:"auto_increment,omitempty"`
}

type index struct {
	Name    string      `json:"name"`
	Unique  bool        `json:"unique,omitempty"`
	Ordered bool        `json:"ordered,omitempty"` // the optimizer can read ranges from it
	Parts   []indexPart `json:"parts"`
}

type indexPart struct {
	Column     string `json:"column"`
	Prefix     string `json:"prefix,omitempty"`
	Descending bool   `json:"descending,omitempty"`
}

type foreignKey struct {
	Columns       string    `json:"columns"`
	Parent        TableName `json:"parent"`
	ParentColumns string    `json:"parent_columns"`
	// OnDelete and OnUpdate are empty unless the action changes rows.
	OnDelete string `json:"on_delete,omitempty"`
	OnUpdate string `json:"on_update,omitempty"`
}

// digestDefinitions returns a text that changes when DDL changes the table on either server.
func digestDefinitions(both [2]definition) string {
	for i := range both {
		both[i].EstimatedRows = 0
		if both[i].Engine != "InnoDB" {
			both[i].Created = "" // some engines report the time of the last write
		}
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%+v", both)))
}

// String omits the sort order, which old versions ignore.
func (x index) String() string {
	var parts []string
	for _, p := range x.Parts {
		parts = append(parts, strings.TrimSuffix(p.Column+"("+p.Prefix+")", "()"))
	}
	text := "(" + strings.Join(parts, ", ") + ")"
	if x.Unique {
		return "UNIQUE " + text
	}
	return text
}

// storageProperties returns the properties that must be equal before rows can be compared.
func (d definition) storageProperties() map[string]string {
	properties := map[string]string{"the object": "a " + d.Kind}
	for i, c := range d.Columns {
		text := strings.TrimSpace(c.Name + " " + c.Type + " " + c.charset())
		if c.Virtual {
			text += " VIRTUAL"
		}
		properties[fmt.Sprintf("column %d", i+1)] = text
	}
	return properties
}

// otherProperties includes the defaults only on request, because versions print them differently.
func (d definition) otherProperties(withDefaults bool) map[string]string {
	properties := map[string]string{"the engine": d.Engine}
	for _, c := range d.Columns {
		properties["the collation of "+c.Name] = c.Collation
		if !c.Nullable {
			properties["NOT NULL of "+c.Name] = "present"
		}
		if c.AutoIncrement {
			properties["AUTO_INCREMENT of "+c.Name] = "present"
		}
		if withDefaults {
			properties["the default of "+c.Name] = c.Default
		}
	}
	// Names are ignored, because versions generate different names.
	for _, x := range d.Indexes {
		properties["the index "+x.String()] = "present"
	}
	for _, k := range d.ForeignKeys {
		properties["the foreign key "+k.Columns+" to "+strings.ToLower(k.Parent.String())+" "+k.ParentColumns+k.OnDelete+k.OnUpdate] = "present"
	}
	return properties
}

func diffDefinitions(both [2]definition, withDefaults bool) []Difference {
	p, r := both[primary], both[replica]
	switch {
	case p.Kind != "" && r.Kind == "":
		return []Difference{{Kind: MissingTable, Detail: "the " + p.Kind + " exists only on the primary"}}
	case p.Kind == "" && r.Kind != "":
		return []Difference{{Kind: ExtraTable, Detail: "the " + r.Kind + " exists only on the replica"}}
	}
	if found := diffProperties(Columns, p.storageProperties(), r.storageProperties()); found != nil {
		return found
	}
	return diffProperties(Definition, p.otherProperties(withDefaults), r.otherProperties(withDefaults))
}

func diffProperties(kind DifferenceKind, onPrimary, onReplica map[string]string) (found []Difference) {
	all := maps.Clone(onPrimary)
	maps.Copy(all, onReplica)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if p, r := onPrimary[name], onReplica[name]; p != r && len(found) < maxDifferences/2 {
			found = append(found, Difference{Kind: kind,
				Detail: fmt.Sprintf("%s is %.200s on the primary and %.200s on the replica", name, cmp.Or(p, "absent"), cmp.Or(r, "absent"))})
		}
	}
	return found
}

// hasLocalRows reports whether the engine stores durable rows in this server.
func (d definition) hasLocalRows() bool {
	return containsFold([]string{"InnoDB", "MyISAM", "Aria", "RocksDB", "TokuDB", "ARCHIVE", "CSV"}, d.Engine)
}

// readPlan tells both Readers how to read a table.
type readPlan struct {
	Columns          []column    `json:"columns"`
	Index            string      `json:"index,omitempty"`
	Key              []keyColumn `json:"key,omitempty"`
	NonTransactional bool        `json:"non_transactional,omitempty"`
	// Separator stands between the values that are hashed. It is random, so that no value contains it.
	Separator [6]byte `json:"separator"`
	// LooseJSON adds a digest that ignores ".0" in JSON, which early MySQL 5.7 omits from doubles.
	LooseJSON bool `json:"loose_json,omitempty"`
}

type keyColumn struct {
	column
	Descending bool `json:"descending,omitempty"`
}

// planRead needs two definitions with equal storageProperties.
func planRead(both [2]definition, servers [2]serverInfo) readPlan {
	p, r := both[primary], both[replica]
	plan := readPlan{NonTransactional: p.Engine != "InnoDB" || r.Engine != "InnoDB"}
	_, _ = rand.Read(plan.Separator[:]) // it never fails
	for i, c := range p.Columns {
		if !c.Virtual {
			plan.Columns = append(plan.Columns, column{Name: c.Name, Type: c.baseType(), Nullable: c.Nullable || r.Columns[i].Nullable})
			plan.LooseJSON = plan.LooseJSON || c.Type == "json" && servers[primary].Version != servers[replica].Version
		}
	}
	for _, x := range p.Indexes { // the servers list the primary key first
		isShared := slices.ContainsFunc(r.Indexes, func(y index) bool { return y.Ordered && y.Name == x.Name && y.String() == x.String() })
		if columns := usableKeyColumns(x, both); isShared && columns != nil {
			plan.Index, plan.Key = x.Name, columns
			break
		}
	}
	return plan
}

// usableKeyColumns returns nil unless the index identifies and sorts all rows on both servers alike.
func usableKeyColumns(x index, both [2]definition) (columns []keyColumn) {
	if !x.Unique || !x.Ordered {
		return nil
	}
	for _, part := range x.Parts {
		i := slices.IndexFunc(both[primary].Columns, func(c column) bool { return c.Name == part.Column })
		if i < 0 && part.Column == "row_end" {
			continue // the hidden column of a system-versioned table, which is equal in all current rows
		}
		if i < 0 || part.Prefix != "" {
			return nil
		}
		p, r := both[primary].Columns[i], both[replica].Columns[i]
		if p.Nullable || r.Nullable || p.Virtual || p.Collation != r.Collation || !p.canBeKey() {
			return nil
		}
		columns = append(columns, keyColumn{p, part.Descending})
	}
	return columns
}
