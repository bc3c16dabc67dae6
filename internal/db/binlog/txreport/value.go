package txreport

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/core/flavor"
)

// valueNotation is the notation in which mysqlbinlog prints a column value.
type valueNotation uint8

const (
	notationNull   valueNotation = iota + 1
	notationNumber               // a number; an integer may be printed both signed and unsigned: -1 (255)
	notationText                 // quoted text: strings, blobs and dates
	notationBits                 // a bit string such as b'0101'
)

// DecodedValue is the value of one column in a row image, as the binary log decoder printed it.
type DecodedValue struct {
	format valueNotation
	// text contains the bytes of a string, the digits of a number, or the zeros and ones of a bit
	// string.
	text string
	// typeName is mysqlbinlog's name for the column type, such as VARSTRING(80).
	typeName  string
	truncated bool // only the start of the value was kept
	// hasControlChars is true if the value contains escaped control characters. mariadb-binlog
	// prints a newline and the four characters \x0a identically, so the value is ambiguous.
	hasControlChars bool
}

// ColumnValue is a value in a row image, with its column number, counted from 1.
type ColumnValue struct {
	Column int
	Value  DecodedValue
}

// parseColumnValue parses one line of a row image after its ### prefix, such as @1='x' /* STRING(5)
// meta=… */.
func parseColumnValue(line []byte, flavor string, truncated bool) (ColumnValue, bool) {
	line = bytes.TrimLeft(line, " ")
	if len(line) == 0 || line[0] != '@' {
		return ColumnValue{}, false
	}
	eq := bytes.IndexByte(line, '=')
	if eq < 0 {
		return ColumnValue{}, false
	}
	n, err := strconv.Atoi(string(line[1:eq]))
	if err != nil || n < 1 || n > 1<<16 {
		return ColumnValue{}, false
	}
	rest := line[eq+1:]
	var v DecodedValue

	// Search from the end, because the type comment comes last and a string value can also contain
	// "/*".
	if i := bytes.LastIndex(rest, []byte(" /* ")); i >= 0 && bytes.HasSuffix(rest, []byte("*/")) && !truncated {
		v.typeName = string(rest[i+4 : len(rest)-2])
		if at := strings.Index(v.typeName, " meta="); at >= 0 {
			v.typeName = v.typeName[:at]
		}
		rest = rest[:i]
	}

	if truncated && len(rest) > 0 && rest[0] == '\'' {
		v.format, v.truncated = notationText, true
		v.text, v.hasControlChars = unescape(rest[1:], flavor)
		return ColumnValue{n, v}, true
	}

	return ColumnValue{n, v}, v.parse(bytes.TrimRight(rest, " "), flavor)
}

func (v *DecodedValue) parse(b []byte, flavor string) bool {
	switch {
	case string(b) == "NULL":
		v.format = notationNull
	case len(b) >= 2 && b[0] == '\'' && b[len(b)-1] == '\'':
		v.format = notationText
		v.text, v.hasControlChars = unescape(b[1:len(b)-1], flavor)
	case len(b) >= 3 && b[0] == 'b' && b[1] == '\'' && b[len(b)-1] == '\'':
		v.format, v.text = notationBits, string(b[2:len(b)-1])
		return strings.Trim(v.text, "01") == ""
	default:
		v.format, v.text = notationNumber, string(b)
		return isNumber(b)
	}
	return true
}

// isNumber reports whether b is a number as mysqlbinlog prints it, possibly in both signed and
// unsigned form.
func isNumber(b []byte) bool {
	if i := bytes.Index(b, []byte(" (")); i > 0 && b[len(b)-1] == ')' {
		return isNumber(b[:i]) && isNumber(b[i+2:len(b)-1])
	}
	digit := false
	for i, c := range b {
		switch {
		case c >= '0' && c <= '9':
			digit = true
		case c == '.', c == 'e', c == 'E', c == '+', c == '-' && (i == 0 || b[i-1] == 'e'):
		default:
			return false
		}
	}
	return digit
}

// unescape reverses the string escaping of the binary log decoder. mysqlbinlog escapes control
// characters and backslashes, so no information is lost. mariadb-binlog escapes only control
// characters (according to its source code, and tested on 10.11).
func unescape(b []byte, flavorName string) (s string, hasControlChars bool) {
	if bytes.IndexByte(b, '\\') < 0 {
		return string(b), false
	}
	out := make([]byte, 0, len(b))
	for i := 0; i < len(b); i++ {
		if b[i] != '\\' || i+1 == len(b) {
			out = append(out, b[i])
			continue
		}
		if b[i+1] == 'x' && i+3 < len(b) {
			if c, err := strconv.ParseUint(string(b[i+2:i+4]), 16, 8); err == nil && (c < 0x20 || flavorName == flavor.MySQL) {
				out, hasControlChars = append(out, byte(c)), true
				i += 3
				continue
			}
		}

		if c, ok := decodeEscapeChar(b[i+1]); ok && flavorName == flavor.MySQL {
			out = append(out, c)
			i++
			continue
		}

		out = append(out, b[i])
	}
	return string(out), hasControlChars && flavorName == flavor.MariaDB
}

func decodeEscapeChar(c byte) (byte, bool) {
	const letters, unescaped = `\'"nrtbf0`, "\\'\"\n\r\t\b\f\x00"
	i := strings.IndexByte(letters, c)
	if i < 0 {
		return 0, false
	}
	return unescaped[i], true
}
