package endpoint

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"time"
)

// Dial connects to a Unix socket path or a TCP host:port. Blocked reads and writes on the
// connection return when ctx ends. The returned error does not include the address.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	network := "tcp"
	if strings.HasPrefix(address, "/") {
		network = "unix"
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		if op := (*net.OpError)(nil); errors.As(err, &op) {
			err = op.Err
		}
		return nil, PreferContextError(ctx, err)
	}
	return contextConn{conn, context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })}, nil
}

type contextConn struct {
	net.Conn
	stop func() bool
}

func (b contextConn) Close() error {
	b.stop()
	return b.Conn.Close()
}

// PreferContextError returns the context's error if the context caused the call to fail, and err
// otherwise. Some client libraries replace the context's error with their own. A connection
// deadline can also expire just before the context deadline.
func PreferContextError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, os.ErrDeadlineExceeded):
		return context.DeadlineExceeded
	}
	return err
}

// TryEachServer calls do for each server in order, until a call succeeds or returns an error for
// which isFinal is true.
func TryEachServer[S any](ctx context.Context, servers []S, do func(context.Context, S) error, isFinal func(error) bool) error {
	var errs []error
	for i, server := range servers {
		part, cancel := WithShareOfDeadline(ctx, len(servers)-i)
		err := do(part, server)
		cancel()
		if err == nil || isFinal(err) {
			return err
		}
		if errs = append(errs, err); ctx.Err() != nil {
			break
		}
	}
	return JoinErrors(errs)
}

// WithShareOfDeadline returns a context for the first of n servers that are tried in order. It gets 1/n
// of the remaining time, so a server that hangs leaves time for the others.
func WithShareOfDeadline(ctx context.Context, n int) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok || n < 2 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(end)/time.Duration(n))
}
