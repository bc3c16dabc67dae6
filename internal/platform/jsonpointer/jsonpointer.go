// Package jsonpointer selects a value in a JSON document with a JSON pointer (RFC 6901).
package jsonpointer

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

var unescaper = strings.NewReplacer("~1", "/", "~0", "~")

// Resolve returns the value at a pointer such as /data/value. A string is returned as it is, and
// any other value as JSON.
func Resolve(document []byte, pointer string) (string, error) {
	var v any
	if err := json.Unmarshal(document, &v); err != nil {
		return "", err
	}
	for _, step := range strings.Split(strings.TrimPrefix(pointer, "/"), "/") {
		step = unescaper.Replace(step)
		var next any
		ok := false
		switch x := v.(type) {
		case map[string]any:
			next, ok = x[step]
		case []any:
			if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(x) {
				next, ok = x[i], true
			}
		}
		if !ok {
			return "", fmt.Errorf("element %q of JSON pointer %s not found", step, pointer)
		}
		v = next
	}

	if text, ok := v.(string); ok {
		return text, nil
	}
	b, err := json.Marshal(v)
	return string(b), err
}
