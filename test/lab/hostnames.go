package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// etcOf is the directory whose files replace those of /etc for a host: see ip-netns(8).
func (g ground) etcOf(host string) string { return filepath.Join("/etc/netns", g.net.Namespace(host)) }

// writeHostNames lets the nodes resolve each other's names, without DNS.
func (s *Servers) writeHostNames() error {
	if !s.HostNames {
		return nil
	}
	hosts := "127.0.0.1 localhost\n"
	for _, n := range s.Nodes() {
		hosts += s.address(n) + " " + n + "\n"
	}
	for _, n := range s.Nodes() {
		if err := os.MkdirAll(s.etcOf(n), 0o755); err != nil {
			return fmt.Errorf("give %s host names: %w", n, err)
		}
		if err := errors.Join(writeFile(filepath.Join(s.etcOf(n), "hosts"), []byte(hosts), 0o644),
			writeFile(filepath.Join(s.etcOf(n), "nsswitch.conf"), []byte("passwd: files\ngroup: files\nhosts: files\n"), 0o644)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Servers) removeHostNames() error {
	if !s.HostNames {
		return nil
	}
	return Each(s.Nodes(), func(n string) error { return os.RemoveAll(s.etcOf(n)) })
}

// sourceHost is the host by which an operator names a node's server as a source.
func (l *Layout) sourceHost(node string) string {
	if l.HostNames {
		return node
	}
	return l.address(node)
}
