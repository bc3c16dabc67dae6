package embed

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// memberIdentity identifies a node's etcd member. It is stored in a file outside the data
// directory.
type memberIdentity struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name"`
	Member  string `json:"member"` // etcd member ID
}

// readMemberIDFile reads the file that records this node's etcd member ID. It returns nil if the
// file does not exist.
func readMemberIDFile(o Options) (*memberIdentity, error) {
	b, err := os.ReadFile(o.MarkerFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the etcd member ID file: %w", err)
	}
	var m memberIdentity
	if err := json.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("parse the etcd member ID file %s: %w", o.MarkerFile, err)
	}
	if m.Cluster != o.Cluster || m.Name != string(o.Self) {
		return nil, fmt.Errorf("%s belongs to node %s in cluster %s, but this is node %s in cluster %s: was a directory copied from another host?", o.MarkerFile, m.Name, m.Cluster, o.Self, o.Cluster)
	}
	return &m, nil
}

// writeMemberIDFile durably writes the file that records this node's etcd member ID. Once the
// member votes, the file must survive a power loss.
func writeMemberIDFile(o Options, id types.ID) error {
	wrap := func(err error) error { return fmt.Errorf("write the etcd member ID file %s: %w", o.MarkerFile, err) }
	b, err := json.Marshal(memberIdentity{Cluster: o.Cluster, Name: string(o.Self), Member: id.String()})
	if err != nil {
		return wrap(err)
	}
	if had, err := os.ReadFile(o.MarkerFile); err == nil && string(had) == string(b) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(o.MarkerFile), 0o700); err != nil {
		return wrap(err)
	}
	if err := atomicfile.Write(o.MarkerFile, b, 0o600); err != nil {
		return wrap(err)
	}
	return nil
}
