package api

// ScheduledRequest is a request that is submitted at a later time.
type ScheduledRequest struct {
	ID string `json:"id"`
	At string `json:"at"` // The scheduled time, in RFC 3339 format.
	By string `json:"by"`
	OperationRequest
}
