package api

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// RejoinInspection is the result of inspecting the hosts before a reclone, which replaces a node's
// data with a copy from a donor node.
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
	// CopiedBytes and TotalBytes are set while a reclone copies the donor's data. TotalBytes is an
	// estimate.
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
