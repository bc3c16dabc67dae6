package txreport

import (
	"encoding/hex"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/baton-db/baton/internal/db/binlog"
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

func (w *reportWriter) writeJSONHeader() {
	j := w.job
	w.jsonFile.printf("{\"schema\":%d,\"cluster\":%s,\"node\":%s,\"primary\":%s,\"epoch\":%d,\"errant\":%s,\"transactions\":[",
		SchemaVersion, encodeJSON(j.Cluster), encodeJSON(j.Node), encodeJSON(j.Primary), j.Epoch, encodeJSON(j.ErrantGTIDs.String()))
}

func (w *reportWriter) writeJSONSeparator(n *int) {
	if *n > 0 {
		w.jsonFile.printf(",")
	}
	*n++
	w.jsonFile.printf("\n")
}

func (w *reportWriter) writeJSONTransactionStart(t *transaction) {
	w.writeJSONSeparator(&w.transactionCount)
	w.changeCount = 0
	w.jsonFile.printf("{\"gtid\":%s,\"at\":%s,\"file\":%s,\"position\":%d,\"acknowledged\":%s,\"changes\":[",
		encodeJSON(t.id), encodeJSON(formatRFC3339(t.loggedAt)), encodeJSON(t.file), t.pos, encodeJSON(t.ackStatus))
}

func (w *reportWriter) writeJSONRow(tbl *namedTable, r rowChange) {
	w.writeJSONSeparator(&w.changeCount)
	w.jsonFile.printf("{\"op\":%s,\"database\":%s,\"table\":%s", encodeJSON(r.op), encodeJSON(tbl.database), encodeJSON(tbl.name))
	for _, part := range []struct {
		name  string
		image []ColumnValue
	}{{"before", r.before}, {"after", r.after}} {
		if part.image == nil {
			continue
		}
		w.jsonFile.printf(",\"%s\":{", part.name)
		for i, c := range part.image {
			if i > 0 {
				w.jsonFile.printf(",")
			}
			w.jsonFile.printf("%s:%s", encodeJSON(tbl.columnName(c.Column)), jsonValue(c.Value, tbl.columnAt(c.Column)))
		}
		w.jsonFile.printf("}")
	}

	if r.truncated {
		w.jsonFile.printf(",\"cut\":true")
	}
	w.jsonFile.printf("}")
}

// jsonValue encodes numbers as JSON numbers and text as JSON strings. Other values become an object
// whose key names the encoding.
func jsonValue(v DecodedValue, c *Column) string {
	text := v.textFor(c)
	switch v.Kind {
	case binlog.Null:
		return "null"
	case binlog.Number, binlog.Bits, binlog.Float, binlog.Double, binlog.Timestamp:
		return text
	}
	if v.IsIncomplete {
		return encodeJSON(map[string]any{"begins": hex.EncodeToString([]byte(text))})
	}
	if !utf8.ValidString(text) || c != nil && c.Charset != "" &&
		!strings.HasPrefix(c.Charset, "utf8") && !isASCII(text) {
		return encodeJSON(map[string]string{"hex": hex.EncodeToString([]byte(text))})
	}
	return encodeJSON(text)
}

func isASCII(s string) bool { return !strings.ContainsFunc(s, func(r rune) bool { return r >= 0x80 }) }

func (w *reportWriter) writeJSONStatement(s loggedStatement) {
	w.writeJSONSeparator(&w.changeCount)
	w.jsonFile.printf("{\"statement\":%s,\"database\":%s", encodeJSON(s.sql), encodeJSON(s.database))
	if s.truncated {
		w.jsonFile.printf(",\"cut\":true")
	}
	w.jsonFile.printf("}")
}

func (w *reportWriter) writeJSONTransactionEnd(t *transaction) {
	w.jsonFile.printf("],\"complete\":%t}", t.isComplete())
}

func (w *reportWriter) writeJSONFooter(s Summary) {
	w.jsonFile.printf("\n],\"summary\":%s}\n", encodeJSON(s))
}
