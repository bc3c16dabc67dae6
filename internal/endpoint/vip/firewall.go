package vip

import (
	"errors"
	"fmt"
	"sync"

	"github.com/google/nftables"
)

// firewall is a connection to nftables that stays open. To close one takes some 10 ms after rules
// have been removed, for the kernel first puts those away, and the next primary's clients would
// wait for it.
type firewall struct {
	namespace int

	mu   sync.Mutex
	conn *nftables.Conn // nil: none is open
}

// with does something over the connection, alone. After an error the next one has a new one.
func (f *firewall) with(do func(*nftables.Conn) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.conn == nil {
		c, err := nftables.New(nftables.WithNetNSFd(f.namespace), nftables.AsLasting())
		if err != nil {
			return fmt.Errorf("open nftables: %w", err)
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
