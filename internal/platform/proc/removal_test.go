package proc

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestTheRemovalOfASocketIsSeen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.sock")
	listener, err := net.Listen("unix", path)
	must(t, err)
	defer listener.Close()
	ended := make(chan error, 1)
	go func() { ended <- AwaitRemoval(t.Context(), path) }()

	must(t, os.Chmod(path, 0o700)) // tells of the file, and removes nothing
	select {
	case err := <-ended:
		t.Fatalf("it ended with %v, and the socket is there", err)
	default:
	}
	must(t, os.Remove(path)) // as servers do, which have it open still
	must(t, <-ended)
	must(t, AwaitRemoval(t.Context(), path))
}

func TestNobodyAwaitsARemovalForEver(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.sock")
	must(t, os.WriteFile(path, nil, 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- AwaitRemoval(ctx, path) }()
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatalf("it ended with %v, want %v", err, context.Canceled)
	}
}
