package public

import (
	"net/http"

	"github.com/baton-db/baton/internal/api"
)

// serveThrottleCheck responds with 200 if a batch job may continue, and with 429 if it should pause.
func (h *handler) serveThrottleCheck(w http.ResponseWriter, r *http.Request) {
	if h.refuseIfServiceCluster(w, r, "the throttle check") {
		return
	}
	limit, err := parseLagLimit(r.URL)
	if err != nil {
		h.writeResult(w, r, http.StatusBadRequest, failedCheck(err.Error()))
		return
	}

	_, stale := h.freshObservation()
	result := api.CheckResult{Reason: stale}
	switch s, ok := h.source.Snapshot(); {
	case !ok:
		result.Reason = agentStartingMessage
	case stale == "":
		if limit == noLagLimit {
			limit = api.DefaultThrottleLagLimit(s.Settings)
		}
		result = api.CheckBatchJobThrottle(s, limit)
	}

	status := http.StatusOK
	if !result.OK {
		status = http.StatusTooManyRequests
		w.Header().Set("Retry-After", "1")
	}
	h.writeResult(w, r, status, checkResult{result.OK, result.Reason})
}
