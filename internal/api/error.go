package api

import (
	"cmp"
	"encoding/json"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Error is the response body of a failed API request.
type Error struct {
	Status     int    `json:"status"` // HTTP status code
	Message    string `json:"message"`
	Hint       string `json:"hint,omitempty"` // how to fix the problem
	LegacyHint string `json:"mend,omitempty"` // the same text as Hint, under its former JSON name
	// Refusal is the translatable form of Message, if it has one.
	Refusal *cluster.Message `json:"refusal,omitempty"`
	// Capabilities are the newer request fields that the agent accepts. They are set with status 400.
	Capabilities []Capability `json:"capabilities,omitempty"`

	IsStoreFailure bool `json:"-"` // the store could not be read or written
}

// NewError returns an error that the web UI can translate. The translation includes the hint.
func NewError(status int, m *cluster.Message, hint string) *Error {
	return &Error{Status: status, Message: m.Text, Refusal: m, Hint: hint}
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
