package config

import (
	"net/netip"
	"reflect"
	"strings"
)

// fieldByKey returns the field of the struct v that has the given YAML key. The configuration file
// has the same structure as Config: the "key" tag of each field is its YAML key.

func fieldByKey(v reflect.Value, name string) (reflect.Value, bool) {
	t := v.Type()
	for i := range t.NumField() {
		if tag := t.Field(i).Tag.Get("key"); tag != "" && tag == name {
			return v.Field(i), true
		}
	}
	return reflect.Value{}, false
}

// yamlKeysOfStruct returns the YAML keys of a struct type, in field order.
func yamlKeysOfStruct(t reflect.Type) []string {
	var all []string
	for i := range t.NumField() {
		if tag := t.Field(i).Tag.Get("key"); tag != "" {
			all = append(all, tag)
		}
	}
	return all
}

func joinYAMLKeys(t reflect.Type, separator string) string {
	return strings.Join(yamlKeysOfStruct(t), separator)
}

// isYAMLMappingType reports whether values of type t are written as YAML mappings.
func isYAMLMappingType(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t != reflect.TypeFor[netip.Addr]()
}

// walkValues calls f for every scalar and string list in the block v, in field order. The paths
// include list indexes.
func walkValues(v reflect.Value, path string, f func(path string, v reflect.Value)) {
	t := v.Type()
	for i := range t.NumField() {
		tag := t.Field(i).Tag.Get("key")
		if tag == "" {
			continue
		}
		field, full := v.Field(i), joinPath(path, tag)
		switch {
		case field.Kind() == reflect.Pointer:
			if !field.IsNil() {
				walkValues(field.Elem(), full, f)
			}
		case isYAMLMappingType(field.Type()):
			walkValues(field, full, f)
		case field.Kind() == reflect.Slice && isYAMLMappingType(field.Type().Elem()):
			for j := range field.Len() {
				walkValues(field.Index(j), listEntryPath(full, j, ""), f)
			}
		default:
			f(full, field)
		}
	}
}

func joinPath(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
