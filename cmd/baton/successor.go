package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/agent"
	"github.com/baton-db/baton/internal/coord/store"
)

// replacement is the program file that this process was started from, as it will be
// when it is needed: a package manager may have put another one there.
type replacement struct{ program, config string }

// successor returns nil if the program's file is not known.
func successor(config string) agent.Successor {
	program, err := exec.LookPath(os.Args[0])
	if err == nil {
		program, err = filepath.Abs(program)
	}
	if err != nil {
		return nil
	}
	return replacement{program, config}
}

// checkLimit bounds how long the program may take to read its configuration.
const checkLimit = 10 * time.Second

// Check has the program read the configuration, and say whether its store can go on with
// what this one's has written.
func (r replacement) Check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	if _, err := r.ask(ctx, "config", "show", "--config", r.config); err != nil {
		return err
	}
	said, err := r.ask(ctx, "version", "-o", "json")
	if err != nil {
		return err
	}
	var next struct {
		Version string `json:"version"`
		Store   string `json:"store"`
	}
	if err := json.Unmarshal(said, &next); err != nil {
		return fmt.Errorf("%s version: %w", r.program, err)
	}
	if next.Store == "" {
		return nil // the first release does not say it, and has the store of the second
	}
	if err := store.CheckUpgradePath(store.EtcdVersion(), next.Store); err != nil {
		return fmt.Errorf("%s is version %s: %w", r.program, next.Version, err)
	}
	return nil
}

func (r replacement) ask(ctx context.Context, words ...string) ([]byte, error) {
	var wrong bytes.Buffer
	asked := exec.CommandContext(ctx, r.program, words...)
	asked.Stderr = &wrong
	out, err := asked.Output()
	var ended *exec.ExitError
	if errors.As(err, &ended) {
		return nil, fmt.Errorf("%s %s %s: %s", r.program, words[0], words[1], strings.TrimSpace(string(out)+wrong.String()))
	}
	return out, err
}

// Exec replaces this process by the program, with the same arguments.
func (r replacement) Exec() error {
	return fmt.Errorf("start %s anew: %w", r.program, unix.Exec(r.program, os.Args, os.Environ()))
}
