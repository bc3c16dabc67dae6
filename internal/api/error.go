package api

import (
	"cmp"
	"encoding/json"
)

// Error is the response body of a failed API request.
type Error struct {
	Status     int    `json:"status"` // HTTP status code
	Message    string `json:"message"`
	Hint       string `json:"hint,omitempty"` // how to fix the problem
	LegacyHint string `json:"mend,omitempty"` // the same text as hint, under its former name
}

func (e *Error) Error() string {
	if e.Hint == "" {
		return e.Message
	}
	return e.Message + ": " + e.Hint
}

// errorFields is Error without its JSON methods.
type errorFields Error

// MarshalJSON writes the hint under both names.
func (e Error) MarshalJSON() ([]byte, error) {
	e.LegacyHint = e.Hint
	return json.Marshal(errorFields(e))
}

// UnmarshalJSON also accepts the error of an older agent, which has only the hint's former name.
func (e *Error) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*errorFields)(e))
	e.Hint, e.LegacyHint = cmp.Or(e.Hint, e.LegacyHint), ""
	return err
}
