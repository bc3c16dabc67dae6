package api

import (
	"net/http"
)

// NewStoreUnavailableError returns the error for a request that failed because the store could not
// be read or written.
func NewStoreUnavailableError(cause error) error {
	return &Error{Status: http.StatusServiceUnavailable, Message: cause.Error(), IsStoreFailure: true,
		Hint: "a majority of the store's members must be up for this: see `baton store member list`"}
}
