package compare

import (
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// bucketCount is the number of groups into which the rows of a table without a key are divided.
const bucketCount = 2048

// buildSelect returns a statement whose rows have the form that scanItems reads.
func buildSelect(q Request) (statement string, keyColumns int, err error) {
	p := q.Plan
	from := "FROM " + q.Table.quoted()
	if p.Key != nil {
		from += " FORCE INDEX (" + sqlbase.QuoteIdentifier(p.Index) + ") WHERE " + p.conditionSQL(q)
	}
	var values, order []string
	for _, c := range p.Key {
		direction := " ASC"
		if c.Descending != q.Range.Reverse {
			direction = " DESC"
		}
		values, order = append(values, c.valueSQL()), append(order, sqlbase.QuoteIdentifier(c.Name)+direction)
	}
	keySQL, sorted := strings.Join(values, ", "), from+" ORDER BY "+strings.Join(order, ", ")

	switch q.Op {
	case opBoundary:
		return fmt.Sprintf("SELECT %s, 1, '', '' %s LIMIT %d, 1", keySQL, sorted, q.Limit-1), len(p.Key), nil
	case opChecksum:
		// One hash for all rows costs half as much as one per row. If the servers read the rows in
		// different orders, the mismatch only leads to a comparison row by row.
		rows := fmt.Sprintf("GROUP_CONCAT(%s SEPARATOR X'%x')", p.rowSQL(false), p.Separator)
		return fmt.Sprintf("SELECT COUNT(*), %s, '' %s", hashSQL(rows), from), 0, nil
	case opRows: // the limit is so high that scanItems reports a truncation before it is reached
		return fmt.Sprintf("SELECT %s, 1, %s %s LIMIT %d", keySQL, p.digestsSQL("%s"), sorted, maxMessageBytes/key(nil).messageBytes()+1), len(p.Key), nil
	case opCount:
		return fmt.Sprintf("SELECT COUNT(*), '', '' FROM (SELECT 1 %s LIMIT %d) AS limited", from, q.Limit), 0, nil
	case opBuckets:
		return fmt.Sprintf("SELECT CRC32(%s) %% %d, COUNT(*), %s %s GROUP BY 1", p.rowSQL(p.LooseJSON), bucketCount, p.digestsSQL("SUM(CAST(CONV(%s, 16, 10) AS UNSIGNED))"), from), 1, nil
	}
	return "", 0, fmt.Errorf("unknown operation %q", q.Op)
}

func hashSQL(value string) string { return "SHA2(" + value + ", 256)" }

// digestsSQL returns the two digest columns. format receives 64 bits of a row's hash in hex.
func (p readPlan) digestsSQL(format string) string {
	digest := func(loose bool) string { return fmt.Sprintf(format, "LEFT("+hashSQL(p.rowSQL(loose))+", 16)") }
	if p.LooseJSON {
		return digest(false) + ", " + digest(true)
	}
	return digest(false) + ", ''"
}

// rowSQL returns a binary string that is different for any two different rows. Large values are
// hashed first, so that the string stays below max_allowed_packet.
func (p readPlan) rowSQL(loose bool) string {
	var parts []string
	for _, c := range p.Columns {
		name := sqlbase.QuoteIdentifier(c.Name)
		if c.Nullable {
			parts = append(parts, name+" <=> NULL") // CONCAT_WS skips NULL
		}
		switch {
		case loose && c.Type == "json":
			parts = append(parts, hashSQL("REPLACE("+name+", '.0', '')"))
		case c.class() == classLarge:
			parts = append(parts, hashSQL(name))
		case c.class() == classString:
			parts = append(parts, name) // the separator's collation prevents any conversion
		default:
			parts = append(parts, c.valueSQL())
		}
	}
	return fmt.Sprintf("CONCAT_WS(_binary X'%x' COLLATE `binary`, %s)", p.Separator, strings.Join(parts, ", "))
}

func (p readPlan) conditionSQL(q Request) string {
	if q.Keys != nil {
		rows := make([]string, len(q.Keys))
		for i, k := range q.Keys {
			rows[i] = strings.Join(p.equalitiesSQL(k), " AND ")
		}
		return strings.Join(rows, " OR ")
	}
	condition := "TRUE"
	if k := q.Range.After; k != nil {
		condition += " AND (" + p.beyondSQL(k, !q.Range.Reverse) + ")"
	}
	if k := q.Range.Through; k != nil {
		condition += " AND (" + p.beyondSQL(k, q.Range.Reverse) + " OR " + strings.Join(p.equalitiesSQL(k), " AND ") + ")"
	}
	return condition
}

func (p readPlan) equalitiesSQL(k key) (terms []string) {
	for i, value := range k {
		terms = append(terms, p.Key[i].compareSQL("=", value))
	}
	return terms
}

// beyondSQL selects the rows after or before a key, in the order of the index. It does not compare
// row constructors, for which the optimizer would scan the whole index.
func (p readPlan) beyondSQL(k key, after bool) string {
	var alternatives []string
	for i, c := range p.Key {
		operator := "<"
		if after != c.Descending {
			operator = ">"
		}
		alternatives = append(alternatives, strings.Join(append(p.equalitiesSQL(k[:i]), c.compareSQL(operator, k[i])), " AND "))
	}
	return strings.Join(alternatives, " OR ")
}
