package lab

import (
	"context"
	"io"

	"golang.org/x/sys/unix"
)

// A protectedProgram is the program that runs on the data nodes and that clients connect to: a
// database server or a service. The rest of the lab is the same for both.
type protectedProgram interface {
	// setUp writes the program's files and starts it on all data nodes.
	setUp(ctx context.Context, progress io.Writer) error
	// Start starts the program on a node unless it is running, and waits until it accepts clients.
	Start(ctx context.Context, node string) error
	// sendSignal sends a signal to all processes of the program, which must be running.
	sendSignal(ctx context.Context, node string, sig unix.Signal) error
	// configureAgent adds the sections that describe the program to an agent configuration.
	configureAgent(node string, config configSection) error
	// configureKeepalived writes the files with which keepalived manages the program.
	configureKeepalived(node string) error
	// findPrimary returns the node that serves clients, without asking an agent.
	findPrimary(ctx context.Context) (string, error)
	// checkSteady returns an error unless every other data node is ready to take over.
	checkSteady(ctx context.Context) error
	// observe returns the program's state on a node, as HostState reports it.
	observe(ctx context.Context, node string) (state string, writable bool)
}
