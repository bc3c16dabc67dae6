package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// ErrNewerSchema means that a stored value was written by a newer version of Baton. A node that
// gets this error keeps its current state and makes no decisions.
var ErrNewerSchema = errors.New("written by a newer version of baton")

// checkSchema returns an error for a schema version that this build does not fully support.
func checkSchema(schema int) error {
	switch {
	case schema > MaxSchemaVersion:
		return fmt.Errorf("schema %d: %w (this build supports schema %d)", schema, ErrNewerSchema, MaxSchemaVersion)
	case schema < 1:
		return fmt.Errorf("invalid schema version %d", schema)
	}
	return nil
}

// DecodeRecord decodes and validates the cluster record from the store.
func DecodeRecord(b []byte) (Record, error) {
	r, err := decode[Record](b)
	if err != nil {
		return Record{}, fmt.Errorf("decode cluster record: %w", err)
	}
	if err := checkSchema(r.SchemaVersion); err != nil {
		return r, err
	}
	return r, r.validate()
}

// DecodeLease decodes a lease from the store.
func DecodeLease(b []byte) (Lease, error) {
	l, err := decode[Lease](b)
	if err != nil {
		return Lease{}, fmt.Errorf("decode lease: %w", err)
	}
	return l, checkSchema(l.SchemaVersion)
}

// DecodeFact decodes and validates a node's published state from the store.
func DecodeFact(b []byte) (Fact, error) {
	f, err := decode[Fact](b)
	if err != nil {
		return Fact{}, fmt.Errorf("decode node fact: %w", err)
	}
	if err := checkSchema(f.Schema); err != nil {
		return f, err
	}
	return f, f.validate()
}

// DecodeView decodes a node's published probe results from the store.
func DecodeView(b []byte) (View, error) {
	v, err := decode[View](b)
	if err != nil {
		return View{}, fmt.Errorf("decode probe results: %w", err)
	}
	return v, checkSchema(v.Schema)
}

// DecodeRequest decodes a request from the store.
func DecodeRequest(b []byte) (Request, error) {
	r, err := decode[Request](b)
	if err != nil {
		return Request{}, fmt.Errorf("decode request: %w", err)
	}
	return r, checkSchema(r.SchemaVersion)
}

func decode[T any](b []byte) (T, error) {
	var v T
	err := json.Unmarshal(b, &v)
	return v, err
}

// Encode returns the JSON encoding in which a Record, Lease, Fact, View or Request is stored.
func Encode[T Record | Lease | Fact | View | Request](v T) ([]byte, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", v, err)
	}
	return b, nil
}

// plainRecord, plainFact and plainView have the fields of the original types but no methods. So
// encoding/json can handle these fields without calling MarshalJSON or UnmarshalJSON recursively.
type (
	plainRecord Record
	plainFact   Fact
	plainView   View
)

// MarshalJSON encodes the cluster record, including unknown fields written by a newer version.
func (r Record) MarshalJSON() ([]byte, error) {
	return MarshalWithUnknownFields(plainRecord(r), r.unknownFields)
}

// UnmarshalJSON decodes the cluster record and preserves unknown fields.
func (r *Record) UnmarshalJSON(b []byte) error {
	unknown, err := UnmarshalWithUnknownFields(b, (*plainRecord)(r))
	r.unknownFields = unknown
	return err
}

// MarshalJSON encodes the node fact, including unknown fields written by a newer version.
func (f Fact) MarshalJSON() ([]byte, error) {
	return MarshalWithUnknownFields(plainFact(f), f.unknownFields)
}

// UnmarshalJSON decodes the node fact and preserves unknown fields.
func (f *Fact) UnmarshalJSON(b []byte) error {
	unknown, err := UnmarshalWithUnknownFields(b, (*plainFact)(f))
	f.unknownFields = unknown
	return err
}

// MarshalJSON encodes the probe results, including unknown fields written by a newer version.
func (v View) MarshalJSON() ([]byte, error) {
	return MarshalWithUnknownFields(plainView(v), v.unknownFields)
}

// UnmarshalJSON decodes the probe results and preserves unknown fields.
func (v *View) UnmarshalJSON(b []byte) error {
	unknown, err := UnmarshalWithUnknownFields(b, (*plainView)(v))
	v.unknownFields = unknown
	return err
}

// MarshalWithUnknownFields encodes value together with the unknown fields that
// UnmarshalWithUnknownFields returned. Other packages use this function for their own stored
// values.
func MarshalWithUnknownFields(value any, unknown map[string]json.RawMessage) ([]byte, error) {
	known, err := json.Marshal(value)
	if err != nil || len(unknown) == 0 {
		return known, err
	}
	rest, err := json.Marshal(unknown)
	if err != nil {
		return nil, err
	}
	// known and rest are non-empty JSON objects, so they can be joined: {a} + {b} = {a,b}.
	joined := append(known[:len(known)-1:len(known)-1], ',')
	return append(joined, rest[1:]...), nil
}

// UnmarshalWithUnknownFields decodes b into plain, a pointer to a struct without methods, and returns the
// top-level fields that the struct does not have.
func UnmarshalWithUnknownFields(b []byte, plain any) (map[string]json.RawMessage, error) {
	if err := json.Unmarshal(b, plain); err != nil {
		return nil, err
	}
	var all map[string]json.RawMessage
	if err := json.Unmarshal(b, &all); err != nil {
		return nil, err
	}
	t := reflect.TypeOf(plain).Elem()
	for i := range t.NumField() {
		name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
		delete(all, name)
	}
	if len(all) == 0 {
		return nil, nil
	}
	return all, nil
}
