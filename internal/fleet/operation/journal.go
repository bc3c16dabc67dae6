package operation

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// journalLifetime is how long an unfinished roll can be continued. Without this limit, the journal
// of an abandoned roll could cause a later roll to skip nodes.
const journalLifetime = 24 * time.Hour

// A RollJournal records the nodes for which a roll's command has succeeded, in files on the
// operator's machine. A roll needs a Journal if the cluster status does not show which nodes are
// done. A nil Journal records nothing.
type RollJournal struct {
	Dir     string
	Command string
	// StartOver ignores what earlier runs have recorded.
	StartOver bool
}

// filePath returns the path of one cluster's journal file. The file name also depends on the node
// addresses, because two fleets may use the same cluster name.
func (j *RollJournal) filePath(st api.Status) string {
	key := fmt.Appendf(nil, "%q %q", j.Command, st.Cluster)
	for _, n := range st.Nodes {
		key = fmt.Appendf(key, " %q", n.Address)
	}
	return filepath.Join(j.Dir, fmt.Sprintf("roll-%x", sha256.Sum256(key)))
}

func (j *RollJournal) load(st api.Status) (completed []cluster.NodeName, err error) {
	if j == nil || j.StartOver {
		return nil, nil
	}
	info, err := os.Stat(j.filePath(st))
	if errors.Is(err, fs.ErrNotExist) || err == nil && time.Since(info.ModTime()) > journalLifetime {
		return nil, nil
	}
	text, err := os.ReadFile(j.filePath(st))
	if err != nil {
		return nil, fmt.Errorf("read the progress of an earlier `baton fleet roll`: %w", err)
	}
	for line := range strings.Lines(string(text)) {
		completed = append(completed, cluster.NodeName(strings.TrimSuffix(line, "\n")))
	}
	return completed, nil
}

func (j *RollJournal) save(st api.Status, completed []cluster.NodeName) error {
	if j == nil {
		return nil
	}
	var text []byte
	for _, n := range completed {
		text = fmt.Appendln(text, n)
	}
	err := os.MkdirAll(j.Dir, 0o700)
	if err == nil {
		err = atomicfile.Write(j.filePath(st), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the progress of the `baton fleet roll` (XDG_STATE_HOME selects the directory): %w", err)
	}
	return nil
}

func (j *RollJournal) remove(st api.Status) error {
	if j == nil {
		return nil
	}
	if err := os.Remove(j.filePath(st)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete the progress of the finished `baton fleet roll`: %w", err)
	}
	return nil
}
