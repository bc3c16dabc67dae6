package api

// ScheduledRequest is a request that is submitted at a later time.
type ScheduledRequest struct {
	ID string `json:"id"`
	At string `json:"at"` // RFC 3339
	By string `json:"by"`
	OperationRequest
}
