package vip

import (
	"errors"
	"fmt"
	"sync"

	"github.com/google/nftables"
)

// firewall is a connection to nftables that stays open between calls. Closing a connection after
// rules were removed takes about 10 ms, while the kernel frees the rules. That wait would delay the
// clients of the new primary.
type firewall struct {
	namespace int

	mu   sync.Mutex
	conn *nftables.Conn // nil if no connection is open
}

// withConn calls do with exclusive use of the connection. After an error, the next call opens a new
// connection.
func (f *firewall) withConn(do func(*nftables.Conn) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conn == nil {
		c, err := nftables.New(nftables.WithNetNSFd(f.namespace), nftables.AsLasting())
		if err != nil {
			return fmt.Errorf("connect to nftables: %w", err)
		}
		f.conn = c
	}

	err := do(f.conn)
	if err != nil {
		err = errors.Join(err, f.closeLocked())
	}
	return err
}

func (f *firewall) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closeLocked()
}

func (f *firewall) closeLocked() error {
	if f.conn == nil {
		return nil
	}
	err := f.conn.CloseLasting()
	f.conn = nil
	return err
}
