package public

import (
	"net/http"

	"github.com/baton-db/baton/internal/api"
)

// throttle answers 200 if a batch job may continue, and 429 if it should pause.
func (h *handler) throttle(w http.ResponseWriter, r *http.Request) {
	limit, err := lagOf(r.URL)
	if err != nil {
		h.write(w, r, http.StatusBadRequest, no(err.Error()))
		return
	}

	_, stale := h.lately()
	answer := api.CheckResult{Reason: stale}
	switch s, ok := h.source.Snapshot(); {
	case !ok:
		answer.Reason = notYet
	case stale == "":
		if limit == noLimit {
			limit = api.DefaultThrottleLag(s.Settings)
		}
		answer = api.CheckThrottle(s, limit)
	}

	status := http.StatusOK
	if !answer.OK {
		status = http.StatusTooManyRequests
		w.Header().Set("Retry-After", "1")
	}
	h.write(w, r, status, verdict{answer.OK, answer.Reason})
}
