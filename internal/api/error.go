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
	LegacyHint string `json:"mend,omitempty"` // the same text as Hint, under its former JSON name
}

func (e *Error) Error() string {
	if e.Hint == "" {
		return e.Message
	}
	return e.Message + ": " + e.Hint
}

// errorFields is Error without its JSON methods.
type errorFields Error

// MarshalJSON writes the hint under its current JSON name, "hint", and its former name, "mend".
func (e Error) MarshalJSON() ([]byte, error) {
	e.LegacyHint = e.Hint
	return json.Marshal(errorFields(e))
}

// UnmarshalJSON decodes an error. It also accepts the hint under the former JSON name "mend", which
// older agents send.
func (e *Error) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*errorFields)(e))
	e.Hint, e.LegacyHint = cmp.Or(e.Hint, e.LegacyHint), ""
	return err
}
