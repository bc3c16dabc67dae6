// Package clustertest generates malformed variants of stored values for tests, as a damaged disk, a
// manual edit or a future version could produce them.
//
// The same document always yields the same variants in the same order, so that a failing case can
// be reproduced.
package clustertest

import (
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
)

// replacementValues returns the JSON values that are substituted for each field.
func replacementValues() []string {
	return []string{
		"null", "true", "0", "1", "-1", "1.5", "1e400", "4", "9223372036854775807",
		"9223372036854775808", "18446744073709551615",
		`""`, `"db1"`, `"db9"`, `"down"`, `"steady"`, `"electing"`, `"0-1-18446744073709551615"`, `"0-*-5"`, `"\u0000"`, "[]",
		`["db2","db2"]`, "{}", `{"":{}}`,
	}
}

// Corruptions yields variants of a JSON document with one defect each: the document is truncated,
// or a field is replaced, omitted or added. Each variant comes with a description of the defect.
func Corruptions(document []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, n := range []int{0, 1, len(document) / 2, len(document) - 1} {
			if n >= 0 && n < len(document) && !yield(fmt.Sprintf("truncated after %d bytes", n), document[:n]) {
				return
			}
		}

		var whole any
		if err := json.Unmarshal(document, &whole); err != nil {
			yield(fmt.Sprintf("unchanged, invalid JSON: %v", err), document)
			return
		}
		more := true
		visitValues(whole, "", func(path string, wrapped func(json.RawMessage) any) {
			for _, v := range replacementValues() {
				// A value that cannot be decoded is a corruption too: 1e400 is valid JSON.
				b, err := json.Marshal(wrapped(json.RawMessage(v)))
				if more = more && (err != nil || yield(path+" is "+v, b)); !more {
					return
				}
			}
			if b, err := json.Marshal(wrapped(nil)); more && err == nil {
				more = yield(path+" is omitted", b)
			}
		})
	}
}

// visitValues calls visit for every value in a document. It passes a function that returns the
// document with that value replaced, or omitted if the replacement is nil.
func visitValues(v any, path string, visit func(string, func(json.RawMessage) any)) {
	visitNested(v, path, func(r json.RawMessage) any { return r }, visit)
}

func visitNested(v any, path string, wrap func(json.RawMessage) any, visit func(string, func(json.RawMessage) any)) {
	visit(path, wrap)
	put := func(inner any) json.RawMessage {
		b, err := json.Marshal(inner)
		if err != nil {
			return json.RawMessage("null")
		}
		return b
	}

	switch v := v.(type) {
	case map[string]any:
		for _, k := range slices.Sorted(maps.Keys(v)) {
			visitNested(v[k], path+"."+k, func(r json.RawMessage) any {
				changed := maps.Clone(v)
				if changed[k] = r; r == nil {
					delete(changed, k)
				}
				return wrap(put(changed))
			}, visit)
		}
		visit(path+".another", func(r json.RawMessage) any {
			changed := maps.Clone(v)
			changed["another"] = r
			return wrap(put(changed))
		})

	case []any:
		for i := range v {
			visitNested(v[i], path+"["+strconv.Itoa(i)+"]", func(r json.RawMessage) any {
				changed := slices.Clone(v)
				if changed[i] = r; r == nil {
					changed = slices.Delete(changed, i, i+1)
				}
				return wrap(put(changed))
			}, visit)
		}
	}
}
