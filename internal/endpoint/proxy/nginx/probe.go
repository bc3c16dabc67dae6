package nginx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// probeState is the result of probing a database server through nginx in one epoch.
type probeState struct {
	epoch        cluster.Epoch
	node         cluster.NodeName
	statusText   string // describes the server that was reached
	err          error  // why no server was reached; nil after success or before the first probe
	failingSince time.Time
	backoff      time.Duration
	nextAttempt  cluster.Instant // earliest time of the next probe
}

// The initial and the maximum delay between failed probes. The delay is needed because the database
// server may count each probe as an aborted connection.
const (
	initialProbeBackoff = time.Second
	maxProbeBackoff     = 5 * time.Minute
)

// DoPeriodicWork implements endpoint.PeriodicMaintainer. It connects to nginx as a client, and checks
// that the first handshake packet (the greeting) of a database server arrives. The database server
// counts clients that disconnect without logging in. Probing therefore stops after the first
// success in each epoch, and failed probes are retried with increasing backoff.
func (e *Endpoint) DoPeriodicWork(ctx context.Context, target endpoint.Target) error {
	if e.o.ProbeAddress == "" {
		return nil
	}
	if e.probe.epoch != target.Epoch || e.probe.node != target.Node {
		e.probe = probeState{epoch: target.Epoch, node: target.Node, backoff: initialProbeBackoff}
	}
	t, began := &e.probe, e.now()
	if t.statusText != "" || began < t.nextAttempt {
		return t.err
	}
	version, err := readServerGreeting(ctx, e.o.ProbeAddress)
	ended := e.now()
	if err == nil {
		t.statusText, t.err = fmt.Sprintf("received a server greeting through %s (%s) in %.3g ms", e.o.ProbeAddress, version,
			float64(ended.Sub(began).Microseconds())/1000), nil
		return nil
	}
	if errors.Is(err, context.Canceled) {
		return err // the probe was cancelled because the endpoint's target has changed
	}
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
		err = context.Cause(ctx) // the context's cause states the length of the timeout
	}
	if t.err == nil {
		t.failingSince = e.o.WallClock()
	}
	t.err = fmt.Errorf("connect through nginx at %s: %w (since %s)", e.o.ProbeAddress, err, t.failingSince.UTC().Format(time.RFC3339))
	t.nextAttempt, t.backoff = ended.Add(t.backoff), min(2*t.backoff, maxProbeBackoff)
	return t.err
}

// StatusText implements endpoint.StatusReporter.
func (e *Endpoint) StatusText() string { return e.probe.statusText }

// readServerGreeting connects to an address, reads the MySQL server's first packet, and returns the
// server version. The packet starts with a four-byte header. The rest is either HandshakeV10, which
// has a protocol number and a zero-terminated version, or an error (ERR_Packet).
func readServerGreeting(ctx context.Context, address string) (version string, err error) {
	conn, err := endpoint.Dial(ctx, address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	head := make([]byte, 4)
	if _, err := io.ReadFull(conn, head); err != nil {
		return "", explainMissingGreeting(ctx, err)
	}
	length := int(head[0]) | int(head[1])<<8 | int(head[2])<<16
	const maxLength = 4096
	if length < 2 || length > maxLength || head[3] != 0 {
		return "", errors.New("the response is not a MySQL server greeting")
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(conn, body); err != nil {
		return "", explainMissingGreeting(ctx, err)
	}
	switch body[0] {
	case 10:
		name, _, ok := bytes.Cut(body[1:], []byte{0})
		if !ok {
			return "", errors.New("the response is not a MySQL server greeting")
		}
		return string(name), nil
	case 0xff:
		return "", fmt.Errorf("the server refused the connection: %s", strings.ToValidUTF8(string(body[min(3, length):]), "?"))
	}

	return "", errors.New("the response is not a MySQL server greeting")
}

// explainMissingGreeting returns the error to report when a connection ends before the MySQL
// server's first packet. nginx closes a client's connection if it cannot reach an upstream server.
func explainMissingGreeting(ctx context.Context, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		return errors.New("nginx accepted the connection but could not reach a server")
	}
	return endpoint.PreferContextError(ctx, err)
}
