package template

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// fileBackup holds the previous content of the managed file until the new content has been loaded
// or rejected. It is stored on disk, so that an agent that crashes during the update can still roll
// back after its restart.
type fileBackup struct {
	NewSum  string `json:"new"` // checksum of the new content
	Existed bool   `json:"there"`
	Content []byte `json:"content,omitempty"`
}

func (e *Endpoint) backupPath() string {
	return strings.TrimSuffix(e.o.StateFile, filepath.Ext(e.o.StateFile)) + "-before" + filepath.Ext(e.o.StateFile)
}

// saveBackup stores the previous content on disk until removeBackup is called.
func (e *Endpoint) saveBackup(before fileSnapshot, content []byte) error {
	if err := saveJSON(e.backupPath(), fileBackup{NewSum: checksum(content), Existed: before.exists, Content: before.content}); err != nil {
		return fmt.Errorf("back up the current output file: %w", err)
	}
	return nil
}

// removeBackup deletes the backup after the new content was loaded or rolled back. A backup that
// cannot be deleted is harmless, because a backup is used only if the file's current content was
// never loaded.
func (e *Endpoint) removeBackup() { _ = os.Remove(e.backupPath()) }

// contentForRollback returns the file content to restore if an update fails. Normally this is the
// current content. The exception is an agent crash after new content was written and before it was
// loaded or rolled back. In that case the result is the content of the backup.
func (e *Endpoint) contentForRollback(current fileSnapshot, loaded loadedContentState) (fileSnapshot, error) {
	if !current.exists || checksum(current.content) == loaded.Sum {
		return current, nil
	}
	text, err := os.ReadFile(e.backupPath())
	if errors.Is(err, fs.ErrNotExist) {
		return current, nil
	}
	if err != nil {
		return fileSnapshot{}, fmt.Errorf("read the backup of the output file: %w", err)
	}
	var a fileBackup
	if json.Unmarshal(text, &a) != nil || a.NewSum != checksum(current.content) {
		return current, nil // the file was changed externally since the backup
	}
	return fileSnapshot{a.Existed, a.Content}, nil
}
