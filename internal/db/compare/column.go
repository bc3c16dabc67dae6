package compare

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// typeClass groups the column types that are read in the same way.
type typeClass int

const (
	classLarge   typeClass = iota // BLOB, TEXT, JSON, geometries and all unknown types
	classNumber                   // integers, DECIMAL and YEAR
	classFloat                    // FLOAT and DOUBLE
	classOrdinal                  // ENUM, SET and BIT, which are read as numbers
	classPrinted                  // types with an exact ASCII form, such as DATETIME
	classString                   // CHAR, VARCHAR, BINARY and VARBINARY
)

func (c column) baseType() string {
	if end := strings.IndexAny(c.Type, "( "); end >= 0 {
		return c.Type[:end]
	}
	return c.Type
}

func (c column) class() typeClass {
	switch c.baseType() {
	case "tinyint", "smallint", "mediumint", "int", "bigint", "decimal", "year":
		return classNumber
	case "float", "double":
		return classFloat
	case "enum", "set", "bit":
		return classOrdinal
	case "date", "time", "datetime", "timestamp", "uuid", "inet4", "inet6":
		return classPrinted
	case "char", "varchar", "binary", "varbinary":
		return classString
	}
	return classLarge
}

func (c column) charset() string {
	charset, _, _ := strings.Cut(c.Collation, "_")
	return charset
}

// canBeKey reports whether a value can be written as a literal that compares as the index sorts.
func (c column) canBeKey() bool {
	class := c.class()
	return class == classNumber || class == classPrinted || class == classString || c.baseType() == "enum"
}

// valueSQL returns an expression for the exact value of a column that is not in classLarge.
func (c column) valueSQL() string {
	name := sqlbase.QuoteIdentifier(c.Name)
	switch c.class() {
	case classFloat:
		// The servers round when they print a float, so this is a binary exponent and an integer mantissa.
		// The offset keeps a rounding error of LOG2 from changing the exponent of a power of two.
		exponent := "FLOOR(LOG2(GREATEST(ABS(" + name + "), 3e-308)) - 37e-2)"
		return fmt.Sprintf("CONCAT(CAST(%s / POW(2, %s) * POW(2, 52) AS SIGNED), 'p', CAST(%[2]s AS SIGNED))", name, exponent)
	case classOrdinal:
		return "CAST(" + name + " AS UNSIGNED)"
	case classNumber:
		return name + " + 0" // without ZEROFILL
	case classString:
		return "CAST(" + name + " AS BINARY)"
	}
	return "CONCAT(" + name + ")"
}

var (
	numberLiteral = regexp.MustCompile(`^-?\d+(\.\d+)?$`)
	collationName = regexp.MustCompile(`^\w+$`)
	enumMember    = regexp.MustCompile(`'((?:[^']|'')*)'`)
)

// literalSQL returns the literal for a value that valueSQL has read.
func (c column) literalSQL(value []byte) string {
	switch class := c.class(); {
	case class == classString && collationName.MatchString(c.Collation):
		return fmt.Sprintf("_%s X'%x'", c.charset(), value) // the comparison uses the column's collation
	case class == classString:
		return fmt.Sprintf("X'%x'", value)
	case class != classPrinted && numberLiteral.Match(value):
		return string(value) // a quoted number would be compared as a DOUBLE
	}
	return sqlbase.Quote(string(value))
}

// compareSQL returns a condition with the operator "=", "<" or ">".
func (c column) compareSQL(operator string, value []byte) string {
	name := sqlbase.QuoteIdentifier(c.Name)
	if c.baseType() != "enum" || operator == "=" {
		return name + " " + operator + " " + c.literalSQL(value)
	}
	// The optimizer uses an index on an ENUM only for equality.
	limit, _ := strconv.Atoi(string(value))
	var members []string
	for n := range len(enumMember.FindAllStringIndex(c.Type, -1)) + 1 {
		if operator == "<" && n < limit || operator == ">" && n > limit {
			members = append(members, strconv.Itoa(n))
		}
	}
	if members == nil {
		return "FALSE"
	}
	return name + " IN (" + strings.Join(members, ",") + ")"
}

// format returns a key value for the operator: printable text as it is, and other bytes in hex.
func (c column) format(value []byte) string {
	text := string(value)
	if c.baseType() == "enum" {
		members := enumMember.FindAllStringSubmatch(c.Type, -1)
		if n, _ := strconv.Atoi(text); n >= 1 && n <= len(members) {
			text = strings.ReplaceAll(members[n-1][1], "''", "'")
		}
	}
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return fmt.Sprintf("0x%X", text)
	}
	return text
}
