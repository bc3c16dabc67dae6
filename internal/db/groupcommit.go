package db

import (
	"context"
	"time"
)

// GroupCommit says how long a commit waits for others before the binary log is written.
type GroupCommit struct {
	Wait  time.Duration `json:"wait"`
	Count uint64        `json:"count"` // a group of this size waits no longer
}

// LargestGroup is the highest Count that all flavors accept.
const LargestGroup = 100000

// GroupCommitter reads and changes the server's group commit settings. A change lasts until the
// server restarts.
type GroupCommitter interface {
	GroupCommit(ctx context.Context) (GroupCommit, error)
	SetGroupCommit(ctx context.Context, g GroupCommit) error
}
