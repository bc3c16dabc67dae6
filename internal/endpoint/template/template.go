// Package template implements an endpoint that publishes the primary in a local file. It renders
// the file from a template, runs a check command, and reloads the program that reads the file.
//
// It runs only the configured commands. If the new file is rejected, the previous one is restored.
// The checksum of the content of the last successful reload is recorded on disk. Observe reports a
// target only if the file still has that content. Otherwise it reports that the file was modified
// outside Baton.
package template

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/runcmd"
	"github.com/baton-db/baton/internal/platform/tmpl"
)

// Options configures an Endpoint.
type Options struct {
	File          string // path of the file that the endpoint writes
	Text          string // source text of the template
	Mode          os.FileMode
	UID           int // user ID of the file's owner; -1 keeps the agent's user
	GID           int
	CheckCommand  []string // optional command that validates the changed file
	ReloadCommand []string // command that runs after the check; may be empty if the program watches the file
	// Load, if set, is called instead of ReloadCommand, with Timeout as its time limit. It returns
	// when the program has loaded the file. The argument back is true if the previous file has just
	// been restored. In that case Load need not wait for the program.
	Load      func(ctx context.Context, back bool) error
	Timeout   time.Duration
	StateFile string // file that records which content was loaded last
	Cluster   string
	Servers   []tmpl.Server // the servers of all data nodes
}

// Endpoint manages one file. It implements endpoint.Endpoint, and is not safe for concurrent use.
type Endpoint struct {
	o     Options
	text  tmpl.Template
	guard endpoint.EpochGuard
}

// Open parses the template and returns an endpoint for the file. It writes nothing.
func Open(name string, o Options) (*Endpoint, error) {
	text, err := tmpl.Parse(o.Text, "")
	if err != nil {
		return nil, fmt.Errorf("parse the template: %w", err)
	}
	return &Endpoint{guard: endpoint.EpochGuard{Endpoint: name}, o: o, text: text}, nil
}

// loadedContentState describes the file content that the program loaded most recently. It is stored
// in the state file.
type loadedContentState struct {
	Epoch cluster.Epoch    `json:"epoch"`
	Node  cluster.NodeName `json:"node"`
	Sum   string           `json:"sha256"` // checksum of the file
	endpoint.ReplicaList
}

// Observe implements endpoint.Endpoint by reading the file. A missing file has an empty target. A
// file that differs from the last loaded content results in endpoint.ErrUnmanagedTarget.
func (e *Endpoint) Observe(context.Context) (endpoint.Target, error) {
	content, err := os.ReadFile(e.o.File)
	if errors.Is(err, fs.ErrNotExist) {
		return endpoint.Target{}, nil
	}
	if err != nil {
		return endpoint.Target{}, err
	}
	n, err := e.readState()
	if err != nil {
		return endpoint.Target{}, err
	}
	if n.Sum != checksum(content) {
		return endpoint.Target{}, fmt.Errorf("%s differs from the content that was last loaded: %w",
			e.o.File, endpoint.ErrUnmanagedTarget)
	}
	return endpoint.Target{Epoch: n.Epoch, Node: n.Node, Replicas: n.ReplicaList}, nil
}

// readState reads the state file. It returns an empty state if the file is missing or cannot be
// parsed.
func (e *Endpoint) readState() (n loadedContentState, err error) {
	text, err := os.ReadFile(e.o.StateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return loadedContentState{}, nil
	}
	if err != nil {
		return loadedContentState{}, fmt.Errorf("read the endpoint's state file: %w", err)
	}
	if err := json.Unmarshal(text, &n); err != nil {
		return loadedContentState{}, nil
	}
	return n, nil
}

// ForgetLoadedContent makes the next Set check and reload the file, even if its content stays the same.
func (e *Endpoint) ForgetLoadedContent() error { return e.saveState(loadedContentState{}) }

func checksum(content []byte) string {
	s := sha256.Sum256(content)
	return hex.EncodeToString(s[:])
}

// Set implements endpoint.Endpoint. It does not reload content that is already loaded.
func (e *Endpoint) Set(ctx context.Context, target endpoint.Target) error {
	if err := e.guard.CheckEpoch(ctx, target.Epoch); err != nil {
		return err
	}
	data, err := endpoint.NewTemplateData(e.o.Cluster, target, e.o.Servers)
	if err != nil {
		return err
	}
	text, err := e.text.Render(data)
	if err != nil {
		return fmt.Errorf("render file %s: %w", e.o.File, err)
	}
	want := loadedContentState{target.Epoch, target.Node, checksum([]byte(text)), target.Replicas}
	before, err := e.readCurrentFile()
	if err != nil {
		return err
	}
	have, err := e.readState()
	if err != nil {
		return err
	}
	if before.hasContent([]byte(text)) && have.Sum == want.Sum {
		if have.Epoch == want.Epoch && have.Node == want.Node && have.Satisfies(want.ReplicaList) {
			return nil
		}
		return e.saveState(want)
	}

	if before, err = e.contentForRollback(before, have); err != nil {
		return err
	}
	if err := e.replaceFile(ctx, before, []byte(text), e.commandEnvironment(target)); err != nil {
		return err
	}
	return e.saveState(want)
}

// commandEnvironment returns the environment variables for the check and reload commands.
func (e *Endpoint) commandEnvironment(target endpoint.Target) []string {
	return []string{"BATON_ENDPOINT=" + e.guard.Endpoint, "BATON_CLUSTER=" + e.o.Cluster, "BATON_FILE=" + e.o.File,
		"BATON_PRIMARY=" + string(target.Node), fmt.Sprintf("BATON_EPOCH=%d", target.Epoch)}
}

// fileSnapshot is the state of the file at one moment.
type fileSnapshot struct {
	exists  bool
	content []byte
}

func (k fileSnapshot) hasContent(content []byte) bool {
	return k.exists && bytes.Equal(k.content, content)
}

func (e *Endpoint) readCurrentFile() (fileSnapshot, error) {
	content, err := os.ReadFile(e.o.File)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fileSnapshot{}, nil
	case err != nil:
		return fileSnapshot{}, err
	}
	return fileSnapshot{true, content}, nil
}

// replaceFile writes the new content, runs the check command and reloads the program. On failure it
// restores the previous content. If the program may have loaded the new content, it then reloads
// the program again.
func (e *Endpoint) replaceFile(ctx context.Context, before fileSnapshot, content []byte, env []string) error {
	if err := e.saveBackup(before, content); err != nil {
		return err
	}
	if err := e.writeFile(content); err != nil {
		return err
	}
	err := e.runCommand(ctx, "check", e.o.CheckCommand, env)
	needsReload := false
	if err == nil {
		err = e.reloadFile(ctx, "reload", env, false)
		needsReload = err != nil
	}
	if err == nil {
		e.removeBackup() // the backup is obsolete, even if saving the state fails
		return nil
	}
	rollbackErr := e.restoreFile(before)
	if rollbackErr == nil {
		e.removeBackup()
	}
	if rollbackErr == nil && needsReload && before.exists {
		// Reload even if ctx has ended, because the program must return to the previous content.
		rollbackErr = e.reloadFile(context.WithoutCancel(ctx), "reload the previous file", env, true)
	}
	if rollbackErr != nil {
		return fmt.Errorf("%w; the rollback also failed: %w", err, rollbackErr)
	}
	return fmt.Errorf("%w; the previous file was restored", err)
}

func (e *Endpoint) reloadFile(ctx context.Context, what string, env []string, isRollback bool) error {
	if e.o.Load == nil {
		return e.runCommand(ctx, what, e.o.ReloadCommand, env)
	}
	ctx, cancel := context.WithTimeout(ctx, e.o.Timeout)
	defer cancel()
	if err := e.o.Load(ctx, isRollback); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

func (e *Endpoint) restoreFile(before fileSnapshot) error {
	if before.exists {
		return e.writeFile(before.content)
	}
	if err := os.Remove(e.o.File); err != nil {
		return fmt.Errorf("remove %s: %w", e.o.File, err)
	}
	return nil
}

func (e *Endpoint) runCommand(ctx context.Context, what string, args, env []string) error {
	if len(args) == 0 {
		return nil
	}
	if _, err := (runcmd.Command{Args: args, Env: env, Timeout: e.o.Timeout}).Run(ctx); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// saveState records the loaded content in the state file.
func (e *Endpoint) saveState(n loadedContentState) error {
	if err := saveJSON(e.o.StateFile, n); err != nil {
		return fmt.Errorf("write the endpoint's state file: %w", err)
	}
	return nil
}

// saveJSON saves a value to one of Baton's own files, and creates its directory if necessary.
func saveJSON(path string, what any) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteJSON(path, what)
}

// writeFile replaces the file atomically, so that readers see either the old or the new content.
func (e *Endpoint) writeFile(content []byte) error {
	path := e.o.File
	if to, err := filepath.EvalSymlinks(path); err == nil {
		path = to // keep the symlink and replace its target
	}
	err := atomicfile.WriteFunc(path, e.o.Mode, &atomicfile.Owner{UID: e.o.UID, GID: e.o.GID}, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
