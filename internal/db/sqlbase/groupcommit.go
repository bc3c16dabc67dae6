package sqlbase

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// maxGroupCommitCount is the highest value that all flavors accept for the number of waiting commits
// that ends a group commit delay.
const maxGroupCommitCount = 100000

// SetCommitDelay implements db.TemporarySettings.
func (s *Server) SetCommitDelay(ctx context.Context, d time.Duration) error {
	wait, count := s.dialect.GroupCommitWait, s.dialect.GroupCommitCount
	if d <= 0 {
		return s.EndTemporaryChange(ctx, wait, count)
	}
	return s.SetTemporarily(ctx, Variables{wait: uint64(d.Microseconds()), count: maxGroupCommitCount})
}

// importCommitDelayFile converts the file in which earlier releases saved the group commit settings.
func (s *Server) importCommitDelayFile() error {
	var old struct {
		Original struct {
			Wait  time.Duration `json:"wait"`
			Count uint64        `json:"count"`
		} `json:"original"`
		Waits []time.Duration `json:"waits"`
	}
	path := filepath.Join(s.StateDir, "commit-delay.json")
	if err := atomicfile.ReadJSON(path, &old); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(path), err)
	}
	wait := temporaryChange{Original: uint64(old.Original.Wait.Microseconds())}
	for _, d := range old.Waits {
		wait.Values = append(wait.Values, uint64(d.Microseconds()))
	}
	s.temporary.changes[s.dialect.GroupCommitWait] = wait
	s.temporary.changes[s.dialect.GroupCommitCount] = temporaryChange{Original: old.Original.Count, Values: []uint64{maxGroupCommitCount}}
	if err := s.saveTemporarySettings(); err != nil {
		return err
	}
	return os.Remove(path)
}
