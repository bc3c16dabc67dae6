package txreport

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// sqlLiteral formats a value as an SQL literal and reports whether it is exactly the logged value.
// mysqlbinlog and mariadb-binlog round FLOAT to six digits.
func (v DecodedValue) sqlLiteral(c *Column) (sql string, exact bool) {
	switch v.format {
	case notationNull:
		return "NULL", true
	case notationBits:
		n, ok := v.bitsToNumber()
		if !ok {
			return "b'" + v.text + "'", false
		}
		return strconv.FormatUint(n, 10), true
	case notationNumber:
		return v.numberLiteral(c)
	}

	if v.truncated {
		return quoteString(v.text) + " /* truncated */", false
	}
	switch {
	case v.hasType("DATE") && len(v.text) == 10:
		return "'" + strings.ReplaceAll(v.text, ":", "-") + "'", true
	case v.hasType("DATE"), v.hasType("DATETIME"), v.hasType("TIME"), v.hasType("TIMESTAMP"):
		return quoteString(v.text), true
	case v.hasType("JSON"):
		return quoteString(v.text), true
	case c != nil && c.Type == "uuid":
		return v.uuidLiteral()
	}
	return textLiteral(v.textWithBinaryPadding(c), c), true
}

// textWithBinaryPadding returns the bytes of a string value. For BINARY(n), it restores the
// trailing zero bytes that the log omits.
func (v DecodedValue) textWithBinaryPadding(c *Column) string {
	if c == nil || c.Type != "binary" {
		return v.text
	}
	var n int
	if _, err := fmt.Sscanf(v.typeName, "STRING(%d)", &n); err != nil || n < len(v.text) || n > 255 {
		return v.text
	}
	return v.text + strings.Repeat("\x00", n-len(v.text))
}

// hasType reports whether the type that mysqlbinlog printed has the given name, ignoring
// parameters. For example, DATETIME(6) has the type DATETIME.
func (v DecodedValue) hasType(name string) bool {
	rest, ok := strings.CutPrefix(v.typeName, name)
	return ok && (rest == "" || rest[0] == '(' || rest[0] == ' ')
}

func (v DecodedValue) numberLiteral(c *Column) (string, bool) {
	signed, unsigned, both := strings.Cut(v.text, " (")
	text := signed
	if both && c != nil && c.Unsigned {
		text = strings.TrimSuffix(unsigned, ")")
	}
	switch {
	case v.hasType("TIMESTAMP"):
		if strings.Trim(text, "0.") == "" {
			return "'0000-00-00 00:00:00'", true
		}
		return "FROM_UNIXTIME(" + text + ")", true
	case v.hasType("FLOAT"):
		return text, false
	case v.hasType("DOUBLE"):
		if !strings.ContainsAny(text, "eE") {
			text += "e0" // without an exponent, the server compares the literal as DECIMAL
		}
		return text, true
	}
	return text, !both || c != nil
}

// bitsToNumber converts a BIT or SET value to a number. mysqlbinlog prints BIT with the most
// significant byte first, and SET with the least significant byte first.
func (v DecodedValue) bitsToNumber() (uint64, bool) {
	text := v.text
	if v.hasType("SET") {
		var reversed strings.Builder
		for i := len(text) - 8; i >= 0; i -= 8 {
			reversed.WriteString(text[i : i+8])
		}
		if reversed.Len() != len(text) {
			return 0, false
		}
		text = reversed.String()
	}
	n, err := strconv.ParseUint(text, 2, 64)
	return n, err == nil
}

// uuidLiteral formats a value of MariaDB's UUID type. UUIDs before version 6 are stored with their
// five parts in reverse order.
func (v DecodedValue) uuidLiteral() (string, bool) {
	b := []byte(v.text)
	if len(b) > 16 {
		return textLiteral(v.text, nil), false
	}
	b = append(b, bytes.Repeat([]byte{0}, 16-len(b))...) // the log omits trailing zero bytes
	// Reverse the five parts of the UUID, and use the result if it has a valid version (1 to 5) and
	// variant.
	reversed := append(append(append(append(append([]byte{}, b[12:16]...), b[10:12]...), b[8:10]...), b[6:8]...), b[0:6]...)
	if version := reversed[6] >> 4; version >= 1 && version <= 5 && reversed[8]&0x80 != 0 {
		b = reversed
	}
	h := hex.EncodeToString(b)
	return "'" + strings.Join([]string{h[:8], h[8:12], h[12:16], h[16:20], h[20:]}, "-") + "'", false
}

// textLiteral formats a string so that the server stores exactly its bytes. Anything other than
// plain UTF-8 text becomes a hexadecimal literal, which the server does not convert to the column's
// character set.
func textLiteral(s string, c *Column) string {
	if s == "" {
		return "''"
	}
	isControl := func(r rune) bool { return r < 0x20 && r != '\n' && r != '\t' && r != '\r' || r == 0x7f }
	if utf8.ValidString(s) && !strings.ContainsFunc(s, isControl) &&
		(isASCII(s) && !isWideCharset(c) || c != nil && strings.HasPrefix(c.Charset, "utf8")) {
		return quoteString(s)
	}
	return "x'" + hex.EncodeToString([]byte(s)) + "'"
}

// isWideCharset reports whether the column's character set uses more than one byte for ASCII
// characters.
func isWideCharset(c *Column) bool {
	return c != nil && (strings.HasPrefix(c.Charset, "utf16") || strings.HasPrefix(c.Charset, "utf32") ||
		strings.HasPrefix(c.Charset, "ucs2"))
}

// quoteString formats a one-line string literal for a session whose sql_mode does not include
// NO_BACKSLASH_ESCAPES.
func quoteString(s string) string { return "'" + stringEscaper.Replace(s) + "'" }

var stringEscaper = strings.NewReplacer(`'`, `\'`, `\`, `\\`, "\n", `\n`, "\r", `\r`, "\x00", `\0`, "\x1a", `\Z`)

func quoteName(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// rowChangeSQL returns a statement that applies a row change only if the row still has its old values.
// roundedColumns lists the columns whose values are not exact.
func (t *namedTable) rowChangeSQL(r rowChange) (sql string, roundedColumns []string) {
	name := quoteName(t.database) + "." + quoteName(t.name)
	value := func(c ColumnValue) (string, bool) {
		text, exact := c.Value.sqlLiteral(t.columnAt(c.Column))
		if !exact {
			roundedColumns = append(roundedColumns, t.columnName(c.Column))
		}
		return text, exact
	}

	switch r.op {
	case Insert:
		var names, values []string
		for _, c := range r.after {
			if of := t.columnAt(c.Column); of != nil && of.Generated {
				continue
			}
			text, _ := value(c)
			names, values = append(names, quoteName(t.columnName(c.Column))), append(values, text)
		}
		return fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s);", name, strings.Join(names, ", "), strings.Join(values, ", ")),
			roundedColumns
	case Delete:
		return fmt.Sprintf("DELETE FROM %s WHERE %s LIMIT 1;", name, t.whereClause(r.before)), roundedColumns
	}

	old := map[int]DecodedValue{}
	for _, c := range r.before {
		old[c.Column] = c.Value
	}
	var sets []string
	set := func(all bool) {
		for _, c := range r.after {
			if of := t.columnAt(c.Column); of != nil && of.Generated {
				continue
			}
			if before, had := old[c.Column]; all || !had || before != c.Value {
				text, _ := value(c)
				sets = append(sets, quoteName(t.columnName(c.Column))+" = "+text)
			}
		}
	}

	if set(false); len(sets) == 0 {
		set(true) // no value differs, because mysqlbinlog's rounding hid the change; set all columns
	}
	return fmt.Sprintf("UPDATE %s SET %s WHERE %s LIMIT 1;", name, strings.Join(sets, ", "), t.whereClause(r.before)), roundedColumns
}

// whereClause returns an SQL condition that matches a row image in all columns that can be compared
// exactly.
func (t *namedTable) whereClause(image []ColumnValue) string {
	var all []string
	for _, c := range image {
		text, exact := c.Value.sqlLiteral(t.columnAt(c.Column))
		if !exact {
			continue
		}
		if c.Value.hasType("JSON") && c.Value.format == notationText {
			text = "CAST(" + text + " AS JSON)"
		}
		all = append(all, quoteName(t.columnName(c.Column))+" <=> "+text)
	}
	if len(all) == 0 {
		return "FALSE"
	}
	return strings.Join(all, " AND ")
}
