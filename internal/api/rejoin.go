package api

import (
	"context"
	"net/http"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// RejoinInspector inspects the hosts that a rejoin would affect.
type RejoinInspector interface {
	// InspectRejoin checks the prerequisites on the hosts of a plan. It changes nothing.
	InspectRejoin(ctx context.Context, p decide.RejoinPlan) (RejoinInspection, error)
}

// RejoinInspection is the result of inspecting the hosts of a reclone.
type RejoinInspection struct {
	DataDir    string `json:"data_dir,omitempty"` // the data directory that is replaced
	DonorBytes int64  `json:"bytes,omitempty"`    // approximate size of the donor's data
	FreeBytes  int64  `json:"free,omitempty"`     // free space on the file system of DataDir
	OldBytes   int64  `json:"old,omitempty"`      // current size of DataDir; 0 if it is empty
	// OldPrefix is the path where the old data would be kept, without the timestamp suffix.
	OldPrefix string `json:"old_prefix,omitempty"`
	// Problems lists what prevents the reclone, each with a remedy.
	Problems []string `json:"lacks,omitempty"`
}

// RejoinPlan describes what a rejoin would do.
type RejoinPlan struct {
	decide.RejoinPlan
	Inspection *RejoinInspection `json:"look,omitempty"`
}

// RejoinStatus describes a rejoin in progress.
type RejoinStatus struct {
	cluster.Rejoin
	Progress string `json:"progress,omitempty"`
	// CopiedBytes and TotalBytes are set while a reclone copies. The total is an estimate.
	CopiedBytes int64 `json:"copied_bytes,omitempty"`
	TotalBytes  int64 `json:"total_bytes,omitempty"`
}

func rejoinStatus(s Snapshot) *RejoinStatus {
	j := s.Record.Rejoin
	if j == nil {
		return nil
	}
	fact := s.Facts[j.Node].Value
	copying := fact.CopyProgress()
	return &RejoinStatus{Rejoin: *j, Progress: fact.RejoinProgress, CopiedBytes: copying.Copied, TotalBytes: copying.Total}
}

// planRejoin performs a dry run of a rejoin and inspects the hosts. A problem on a host marks the
// plan as refused.
func (s *Server) planRejoin(w http.ResponseWriter, r *http.Request) error {
	snap, q, _, err := s.parseRequest(w, r)
	if err != nil {
		return err
	}
	if q.Kind != cluster.RequestRejoin {
		return &Error{Status: http.StatusBadRequest, Message: "the request is not a rejoin", Hint: "set kind to rejoin"}
	}
	if snap.World == nil {
		return &Error{Status: http.StatusServiceUnavailable,
			Message: "this node cannot plan a rejoin now: the cluster has no record, or the store is unreachable",
			Hint:    "see `baton status`"}
	}

	p := RejoinPlan{RejoinPlan: decide.PlanRejoin(*snap.World, q, snap.WorldAt)}
	if p.Refused == "" && p.Method == cluster.RejoinReclone && s.Rejoins != nil {
		inspection, err := s.Rejoins.InspectRejoin(r.Context(), p.RejoinPlan)
		if err != nil {
			return &Error{Status: http.StatusServiceUnavailable, Message: err.Error(),
				Hint: "check that the agents of both nodes are running and can reach each other (peer.port)"}
		}
		if p.Inspection = &inspection; len(inspection.Problems) > 0 {
			p.Refused = inspection.Problems[0]
		}
	}
	return writeJSON(w, http.StatusOK, p)
}

// nextRejoinState returns the state of a rejoin request after the snapshot s.
func (t *trackedRequest) nextRejoinState(st RequestState, s Snapshot) RequestState {
	r := s.Record
	st.Epoch, st.Phase, st.Primary = r.Epoch, r.Phase, r.Primary
	switch done := r.Rejoined; {
	case r.Rejoin != nil && r.Rejoin.ID == t.ID:
		st.Status = Accepted
	case done != nil && done.ID == t.ID && done.Failed != "":
		st.Status, st.Reason, st.Detail = Failed, cluster.RejoinFailed, done.Failed
	case done != nil && done.ID == t.ID && done.Method == cluster.RejoinHold,
		t.request.Method == cluster.RejoinHold && t.seen && s.Rev != t.seenRev:
		st.Status, st.Detail = Done, string(t.request.Node)+" is left as it is"
	case done != nil && done.ID == t.ID:
		st.Status, st.Detail = Done, string(done.Node)+" is replicating again; "+done.Detail
	case st.Status == Accepted:
		st.Status, st.Detail = Failed, "the rejoin is no longer running and its result is unknown: see `baton status`"
	}
	return st
}
