package proc

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestWaitForFileRemoval_DetectsSocketRemoval(t *testing.T) {
	path := filepath.Join(testsuite.ShortTempDir(t), "server.sock")
	listener, err := net.Listen("unix", path)
	must(t, err)
	defer listener.Close()
	ended := make(chan error, 1)
	go func() { ended <- WaitForFileRemoval(t.Context(), path) }()

	must(t, os.Chmod(path, 0o700)) // causes an inotify event without removing the file
	select {
	case err := <-ended:
		t.Fatalf("WaitForFileRemoval returned %v while the socket still exists", err)
	default:
	}
	must(t, os.Remove(path)) // like a server, remove the socket while it is still open
	must(t, <-ended)
	must(t, WaitForFileRemoval(t.Context(), path))
}

func TestWaitForFileRemoval_ReturnsOnCancel(t *testing.T) {
	path := filepath.Join(testsuite.ShortTempDir(t), "server.sock")
	must(t, os.WriteFile(path, nil, 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- WaitForFileRemoval(ctx, path) }()
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatalf("WaitForFileRemoval returned %v, want %v", err, context.Canceled)
	}
}
