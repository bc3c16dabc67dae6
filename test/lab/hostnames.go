package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// netnsEtcDir returns the directory whose files replace those in /etc for a host. See ip-netns(8).
func (g labEnv) netnsEtcDir(host string) string {
	return filepath.Join("/etc/netns", g.net.Namespace(host))
}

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
		if err := os.MkdirAll(s.netnsEtcDir(n), 0o755); err != nil {
			return fmt.Errorf("write the hosts file of %s: %w", n, err)
		}
		if err := errors.Join(writeFile(filepath.Join(s.netnsEtcDir(n), "hosts"), []byte(hosts), 0o644),
			writeFile(filepath.Join(s.netnsEtcDir(n), "nsswitch.conf"), []byte("passwd: files\ngroup: files\nhosts: files\n"), 0o644)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Servers) removeHostNames() error {
	if !s.HostNames {
		return nil
	}
	return ForEachParallel(s.Nodes(), func(n string) error { return os.RemoveAll(s.netnsEtcDir(n)) })
}

// sourceHost returns the host name or address that an operator would use to replicate from the
// node's server.
func (l *Layout) sourceHost(node string) string {
	if l.HostNames {
		return node
	}
	return l.address(node)
}
