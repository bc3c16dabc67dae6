package txreport

import (
	"encoding/hex"
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// The JSON structure is written incrementally, because a transaction can be larger than memory and
// the columns must keep their order.

func encodeJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return "null" // encoding strings and numbers never fails
	}
	return string(b)
}

func (w *reportWriter) jsonHead() {
	j := w.job
	w.json.printf("{\"schema\":%d,\"cluster\":%s,\"node\":%s,\"primary\":%s,\"epoch\":%d,\"errant\":%s,\"transactions\":[",
		SchemaVersion, encodeJSON(j.Cluster), encodeJSON(j.Node), encodeJSON(j.Primary), j.Epoch, encodeJSON(j.Want.String()))
}

func (w *reportWriter) jsonSeparator(n *int) {
	if *n > 0 {
		w.json.printf(",")
	}
	*n++
	w.json.printf("\n")
}

func (w *reportWriter) jsonBegin(t *transaction) {
	w.jsonSeparator(&w.transactions)
	w.changes = 0
	w.json.printf("{\"gtid\":%s,\"at\":%s,\"file\":%s,\"position\":%d,\"acknowledged\":%s,\"changes\":[",
		encodeJSON(t.id), encodeJSON(formatRFC3339(t.at)), encodeJSON(t.file), t.pos, encodeJSON(t.ackStatus))
}

func (w *reportWriter) jsonRow(tbl *namedTable, r rowChange) {
	w.jsonSeparator(&w.changes)
	w.json.printf("{\"op\":%s,\"database\":%s,\"table\":%s", encodeJSON(r.op), encodeJSON(tbl.database), encodeJSON(tbl.name))
	for _, part := range []struct {
		name  string
		image []Cell
	}{{"before", r.before}, {"after", r.after}} {
		if part.image == nil {
			continue
		}
		w.json.printf(",\"%s\":{", part.name)
		for i, c := range part.image {
			if i > 0 {
				w.json.printf(",")
			}
			w.json.printf("%s:%s", encodeJSON(tbl.columnName(c.Column)), jsonValue(c.Value, tbl.columnAt(c.Column)))
		}
		w.json.printf("}")
	}

	if r.truncated {
		w.json.printf(",\"cut\":true")
	}
	w.json.printf("}")
}

// jsonValue encodes numbers as JSON numbers and text as JSON strings. Other values become an object
// whose key names the encoding.
func jsonValue(v Value, c *Column) string {
	switch v.format {
	case formNull:
		return "null"
	case formBits:
		if n, ok := v.bitsToNumber(); ok {
			return encodeJSON(n)
		}
		return encodeJSON(map[string]string{"bits": v.text})

	case formNumber:
		text, _ := v.numberLiteral(c)
		if strings.HasPrefix(text, "'") {
			return encodeJSON(strings.Trim(text, "'"))
		}
		if at, ok := strings.CutPrefix(text, "FROM_UNIXTIME("); ok {
			text = strings.TrimSuffix(at, ")") // seconds since 1970
		}
		text = strings.TrimSuffix(text, "e0")
		if json.Valid([]byte(text)) {
			return text
		}
		return encodeJSON(text)
	}

	if v.hasType("DATE") {
		text, _ := v.sqlLiteral(c)
		return encodeJSON(strings.Trim(text, "'"))
	}
	if v.truncated {
		return encodeJSON(map[string]any{"begins": hex.EncodeToString([]byte(v.text))})
	}
	if !utf8.ValidString(v.text) || c != nil && c.Charset != "" &&
		!strings.HasPrefix(c.Charset, "utf8") && !isASCII(v.text) {
		return encodeJSON(map[string]string{"hex": hex.EncodeToString([]byte(v.text))})
	}
	return encodeJSON(v.text)
}

func isASCII(s string) bool { return !strings.ContainsFunc(s, func(r rune) bool { return r >= 0x80 }) }

func (w *reportWriter) jsonStatement(s loggedStatement) {
	w.jsonSeparator(&w.changes)
	w.json.printf("{\"statement\":%s,\"database\":%s", encodeJSON(s.sql), encodeJSON(s.database))
	if s.truncated {
		w.json.printf(",\"cut\":true")
	}
	w.json.printf("}")
}

func (w *reportWriter) jsonEnd(t *transaction) {
	w.json.printf("],\"complete\":%t}", t.isComplete())
}

func (w *reportWriter) jsonTail(s Summary) { w.json.printf("\n],\"summary\":%s}\n", encodeJSON(s)) }
