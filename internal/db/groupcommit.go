package db

import (
	"context"
	"time"
)

// GroupCommitSettings contains the settings that control how long a commit waits for other commits
// before the server writes the binary log.
type GroupCommitSettings struct {
	Wait  time.Duration `json:"wait"`
	Count uint64        `json:"count"` // the commit delay ends when this many commits are waiting
}

// MaxGroupCommitCount is the highest GroupCommit.Count that all flavors accept.
const MaxGroupCommitCount = 100000

// GroupCommitConfigurer reads and changes the server's group commit settings. A change lasts until
// the server restarts.
type GroupCommitConfigurer interface {
	GroupCommit(ctx context.Context) (GroupCommitSettings, error)
	SetGroupCommit(ctx context.Context, g GroupCommitSettings) error
}
