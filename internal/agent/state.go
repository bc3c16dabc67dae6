package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// memory is what an agent keeps over its own restarts.
type memory struct {
	// Epoch is the newest one it has seen: it refuses a record of an older one,
	// which a store restored from a backup might hold.
	Epoch cluster.Epoch `json:"epoch"`
	// Term is the newest one in which this node was primary.
	Term errant.Term `json:"reign,omitzero"`
	// Errant is what this server was found to have alone.
	Errant gtid.Set `json:"errant,omitzero"`
	// HasErrant says that Errant is valid even if empty. Earlier versions did not store it.
	HasErrant bool `json:"has_errant,omitempty"`
	// OutsideSource is node.Node.OutsideSource.
	OutsideSource string `json:"outside_source,omitempty"`
}

const memoryFile = "agent.json"

// remember reads what the last agent on this host kept; nothing if there was
// none.
func remember(dir string) (memory, error) {
	var m memory
	err := atomicfile.Load(filepath.Join(dir, memoryFile), &m)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err != nil {
		return memory{}, fmt.Errorf("read what this agent remembers: %w", err)
	}
	return m, nil
}

// keep writes m so that it is whole after a crash at any moment.
func (m memory) keep(dir string) error {
	m.HasErrant = true
	if err := atomicfile.Save(filepath.Join(dir, memoryFile), m); err != nil {
		return fmt.Errorf("remember epoch %d: %w", m.Epoch, err)
	}
	return nil
}
