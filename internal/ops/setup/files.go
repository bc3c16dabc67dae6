package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// source finds the configuration of this host's node, and reads it.
func (p *plan) source() config.Findings {
	if p.From == "" {
		cfg, found := config.Load(p.Config)
		p.cfg = cfg
		return found
	}
	if _, err := os.Stat(filepath.Join(p.From, "baton.yaml")); errors.Is(err, fs.ErrNotExist) {
		dir, found := ownDirectory(p.From)
		if dir == "" {
			return found
		}
		p.From = dir
	}
	cfg, found := config.Load(filepath.Join(p.From, "baton.yaml"))
	p.cfg = cfg
	return found
}

// ownDirectory is, of a whole cluster's directories, that of the node that this host is.
func ownDirectory(of string) (string, config.Findings) {
	files, _ := filepath.Glob(filepath.Join(of, "*", "baton.yaml"))
	if len(files) == 0 {
		return "", config.Findings{refuse(of, "there is no baton.yaml in it, nor in a directory below it",
			"give the directory that `baton init` made for this node")}
	}
	var known []string
	for _, f := range files {
		cfg, found := config.Load(f)
		if cfg == nil {
			return "", found
		}
		if hasAddress(cfg.Self().Address) {
			return filepath.Dir(f), nil
		}
		known = append(known, fmt.Sprintf("%s (%s)", cfg.Node, cfg.Self().Address))
	}
	return "", config.Findings{refuse(of, fmt.Sprintf("this host has none of the addresses of %s",
		strings.Join(known, ", ")), "run it on one of these hosts, or mend the addresses")}
}

// files plans to put the configuration into its place. What is there already is not
// overwritten.
func (p *plan) files(ctx context.Context) (found config.Findings) {
	if p.From == "" {
		return nil
	}
	to := filepath.Dir(p.Config)
	var lacking []string
	err := filepath.WalkDir(p.From, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == generate.OptionFileName {
			return err
		}
		name, err := filepath.Rel(p.From, path)
		if err != nil {
			return err
		}
		want, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		switch have, err := os.ReadFile(filepath.Join(to, name)); {
		case errors.Is(err, fs.ErrNotExist), p.joins != nil && p.joins.anew:
			lacking = append(lacking, name)
		case err != nil:
			return err
		case !bytes.Equal(have, want):
			found = append(found, refuse(filepath.Join(to, name), "it is there already, and is another one",
				"if this host is to belong to cluster "+p.cfg.Cluster+" from now on, stop the agent and move "+to+" away; "+
					"a second cluster needs a directory of its own, named with --config"))
		}
		return nil
	})
	if err != nil {
		found = append(found, refuse(p.From, err.Error(), "give a directory that can be read, as root"))
	}
	if len(lacking) > 0 {
		found = append(found, p.leftovers(ctx)...)
		slices.Sort(lacking)
		for _, name := range lacking {
			found = append(found, checkWritable(filepath.Join(to, name))...)
		}
		p.add(fmt.Sprintf("put %s into %s", strings.Join(lacking, ", "), to), func(context.Context) error {
			for _, name := range lacking {
				if err := copyFile(filepath.Join(p.From, name), filepath.Join(to, name)); err != nil {
					return err
				}
			}
			return nil
		})
	}

	return found
}

// hasAddress reports whether this host has an address.
func hasAddress(a netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(all, func(have net.Addr) bool {
		p, err := netip.ParsePrefix(have.String())
		return err == nil && p.Addr().Unmap() == a.Unmap()
	})
}

// copyFile makes a new file with the mode of another, whole or not at all.
func copyFile(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(to, content, info.Mode().Perm())
}
