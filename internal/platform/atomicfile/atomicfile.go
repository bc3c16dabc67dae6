// Package atomicfile writes files atomically and durably. A file always has either its old or its
// new content, even after a power loss.
package atomicfile

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Write atomically replaces the file at path with the content b and the given mode. When it
// returns, the new content survives a power loss.
func Write(path string, b []byte, mode fs.FileMode) error {
	return WriteFunc(path, mode, nil, func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
}

// Owner is the user and group of a file. An ID of -1 keeps the default.
type Owner struct{ UID, GID int }

// WriteFunc is like Write, but calls write to produce the content, and sets the file's owner unless
// owner is nil. If write fails, the file stays unchanged.
func WriteFunc(path string, mode fs.FileMode, owner *Owner, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // remove the temporary file on failure; after the rename this has no effect

	err = write(f)
	if err == nil {
		err = f.Chmod(mode)
	}
	if err == nil && owner != nil && (owner.UID >= 0 || owner.GID >= 0) {
		err = f.Chown(owner.UID, owner.GID)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return Sync(filepath.Dir(path)) // sync the directory, because a power loss could otherwise undo the rename
}

// Sync flushes a file, or the entries of a directory, to disk.
func Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// WriteJSON atomically writes v as JSON to a file that only its owner can access.
func WriteJSON(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return Write(path, b, 0o600)
}

// ReadJSON reads the JSON file at path into v.
func ReadJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}
