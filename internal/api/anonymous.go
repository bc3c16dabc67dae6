package api

import (
	"reflect"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/platform/auth"
)

// Withheld replaces free text for anonymous callers. It is not empty, so a script that tests
// whether a field is set gets the same result with or without the viewer role.
const Withheld = "(withheld)"

// publicFields are the JSON names of the string fields that hold names, addresses,
// versions and times, and never text from a server, a command or an operator.
var publicFields = []string{
	"address", "addresses", "agent", "agent_url", "at", "build", "by", "cluster", "endpoint", "errant", "flavor", "follows", "gate", "id", "kind",
	"epoch_since", "full_at", "gtids", "last_contact",
	"reader_vips", "readers", "server_started_at", "server_version", "since", "site", "unit", "until", "writer_vips", "writes_stopped_at",
}

// RedactForRole returns the document without the text that the role may not see. Anonymous callers
// get a copy in which Withheld replaces the text of every string field outside publicFields. A new
// field is therefore private by default. Fields of named types, such as node names and reasons, are
// kept.
func RedactForRole[T any](role auth.Role, document T) T {
	if !role.Allows(auth.Viewer) {
		redactFreeText(reflect.ValueOf(&document).Elem())
	}
	return document
}

// redactFreeText replaces the free text in v in place. It first copies the data that v points to,
// because other goroutines still read that data.
func redactFreeText(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		if v.Type() == reflect.TypeFor[string]() && v.Len() > 0 {
			v.SetString(Withheld)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if field.IsExported() && !(isStringOrStrings(field.Type) && slices.Contains(publicFields, name)) {
				redactFreeText(v.Field(i))
			}
		}
	case reflect.Pointer:
		if !v.IsNil() {
			v.Set(redactedCopy(v.Elem()).Addr())
		}
	case reflect.Slice:
		if v.Len() > 0 {
			v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		}
		for i := range v.Len() {
			redactFreeText(v.Index(i))
		}
	case reflect.Map:
		if !v.IsNil() {
			copied := reflect.MakeMap(v.Type())
			for key, value := range v.Seq2() {
				copied.SetMapIndex(key, redactedCopy(value))
			}
			v.Set(copied)
		}
	}
}

func redactedCopy(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	redactFreeText(copied)
	return copied
}

func isStringOrStrings(t reflect.Type) bool {
	return t == reflect.TypeFor[string]() || t == reflect.TypeFor[[]string]()
}
