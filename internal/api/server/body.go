package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"unicode/utf8"

	"github.com/baton-db/baton/internal/api"
)

// decodeBody reads one JSON document of at most limit bytes into v. example is a valid request
// body, which is shown in the hint if decoding fails.
func decodeBody(w http.ResponseWriter, r *http.Request, limit int64, v any, example string) error {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	isDecoded := err == nil
	if isDecoded {
		if _, err = d.Token(); errors.Is(err, io.EOF) {
			return nil
		}
	}
	switch _, isTooLarge := errors.AsType[*http.MaxBytesError](err); {
	case isTooLarge:
		return &api.Error{Status: http.StatusRequestEntityTooLarge, Message: fmt.Sprintf("the request's body is larger than %d bytes", limit),
			Hint: "send a smaller request"}
	case isDecoded:
		return &api.Error{Status: http.StatusBadRequest, Message: "unexpected data after the request body", Hint: "send one request at a time"}
	}
	return &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("read the request's body: %v", err), Hint: "send for example " + example}
}

// validateReasonLength checks the length of the reason that an operator gives. The length is
// limited because the reason is copied into the cluster record, the audit log and notifications.
func validateReasonLength(why string) error {
	if n := utf8.RuneCountInString(why); n > api.MaxWhyLength {
		return &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf(`"why" has %d characters, but the limit is %d`, n, api.MaxWhyLength),
			Hint: "shorten the reason, or refer to a ticket"}
	}
	return nil
}
