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

// fileBackup holds the previous content of the managed file while the new content can still be
// rejected. It is stored on disk, so that an agent that crashes in between can still roll back.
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

// removeBackup deletes the backup after the new content was loaded or rolled back. A leftover
// backup is harmless, because it applies only to content that was never loaded.
func (e *Endpoint) removeBackup() { _ = os.Remove(e.backupPath()) }

// previousContent returns the file content to restore if an update fails. Normally that is the
// current content. It is the backup if an agent crashed after it wrote new content and before that
// content was loaded or rolled back.
func (e *Endpoint) previousContent(now fileSnapshot, loaded loadedContentState) (fileSnapshot, error) {
	if !now.exists || checksum(now.content) == loaded.Sum {
		return now, nil
	}
	text, err := os.ReadFile(e.backupPath())
	if errors.Is(err, fs.ErrNotExist) {
		return now, nil
	}
	if err != nil {
		return fileSnapshot{}, fmt.Errorf("read the backup of the output file: %w", err)
	}
	var a fileBackup
	if json.Unmarshal(text, &a) != nil || a.NewSum != checksum(now.content) {
		return now, nil // the file was changed externally since the backup
	}
	return fileSnapshot{a.Existed, a.Content}, nil
}
