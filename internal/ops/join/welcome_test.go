package join_test

import (
	"bytes"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/join"
)

func node(name, at string, role cluster.Role) config.Node {
	return config.Node{Name: cluster.NodeName(name), Role: role, Address: netip.MustParseAddr(at)}
}

// shop is the directory that `baton init` made, and its authority.
func shop(t *testing.T) (dir string, ca *pki.Authority) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "shop")
	_, found := generate.Init(generate.Options{Dir: dir, Cluster: "shop", Unit: "mariadb",
		Nodes: []config.Node{node("db1", "10.0.0.11", cluster.DataRole), node("db2", "10.0.0.12", cluster.DataRole),
			node("w1", "10.0.0.13", cluster.WitnessRole)},
		Addresses: []config.Address{{Address: netip.MustParseAddr("10.0.0.50"), Interface: "eth0"}},
		SQL:       func(generate.Accounts) (string, error) { return "", nil },
		IssueCertificates: func(name string, nodes []config.Node) (c generate.Certificates, err error) {
			if ca, err = pki.NewAuthority(name, time.Now()); err != nil {
				return c, err
			}
			c = generate.Certificates{CA: ca.KeyPair().Cert, CAKey: ca.KeyPair().Key, Nodes: map[cluster.NodeName]generate.KeyPair{}}
			for _, n := range nodes {
				p, err := ca.Issue(string(n.Name), []netip.Addr{n.Address}, time.Now())
				if err != nil {
					return c, err
				}
				c.Nodes[n.Name] = generate.KeyPair(p)
			}
			return c, nil
		}})
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	return dir, ca
}

func load(t *testing.T, dir string) *config.Config {
	t.Helper()
	c, found := config.Load(filepath.Join(dir, "baton.yaml"))
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	return c
}

func put(t *testing.T, dir, name, content string, mode os.FileMode) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), mode); err != nil {
		t.Fatal(err)
	}
}

func TestANewNodeGetsWhatItNeedsAndNobodyElsesKey(t *testing.T) {
	all, ca := shop(t)
	dir := filepath.Join(all, "db1")
	own, err := os.ReadFile(filepath.Join(dir, "tls", "db1.key"))
	if err != nil {
		t.Fatal(err)
	}
	put(t, dir, "ca/ca.key", string(ca.KeyPair().Key), 0o600) // where somebody left it
	put(t, dir, "hooks/tell.sh", "#!/bin/sh\n", 0o755)
	put(t, dir, "baton.yaml~", "old", 0o644)
	pair, err := ca.Issue("db4", []netip.Addr{netip.MustParseAddr("10.0.0.14")}, time.Now())
	if err != nil {
		t.Fatal(err)
	}

	db4 := node("db4", "10.0.0.14", cluster.DataRole)
	b, found := join.Files(load(t, dir), db4, join.Pair(pair))
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	there := t.TempDir()
	var names []string
	for _, f := range b.Files {
		names = append(names, f.Path)
		put(t, there, f.Path, string(f.Content), f.Mode)
		if bytes.Contains(f.Content, own) || bytes.Contains(f.Content, ca.KeyPair().Key) {
			t.Errorf("%s holds a key that is nobody's business", f.Path)
		}
	}
	want := []string{"agent.password", "baton.yaml", "hooks/tell.sh", "probe.password", "repl.password",
		"tls/ca.crt", "tls/db4.crt", "tls/db4.key"}
	if !slices.Equal(names, want) || len(b.Lacks) > 0 {
		t.Errorf("it gets %v, and lacks %v", names, b.Lacks)
	}

	c := load(t, there)
	if c.Node != "db4" || len(c.Nodes) != 4 || c.Self().Address != db4.Address {
		t.Errorf("it is %s of %v", c.Node, c.Nodes)
	}
	if _, err := pki.Load(pki.Files(c.TLS), "db4", []netip.Addr{db4.Address}, time.Now()); err != nil {
		t.Error(err)
	}
	if info, err := os.Stat(filepath.Join(there, "hooks/tell.sh")); err != nil || info.Mode().Perm() != 0o755 {
		t.Errorf("the hook cannot be run: %v, %v", info, err)
	}
}

func TestAWitnessGetsNoPasswordsOfTheServers(t *testing.T) {
	all, _ := shop(t)
	b, found := join.Files(load(t, filepath.Join(all, "db1")), node("w2", "10.0.0.14", cluster.WitnessRole), join.Pair{})
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range b.Files {
		names = append(names, f.Path)
	}
	if !slices.Equal(names, []string{"baton.yaml", "probe.password", "tls/ca.crt"}) || len(b.Lacks) > 0 {
		t.Errorf("it gets %v, and lacks %v", names, b.Lacks)
	}
}

func TestWhatCannotBeIsRefusedAndWhatIsElsewhereNamed(t *testing.T) {
	all, _ := shop(t)
	files := func(from string, n config.Node) (join.Bundle, string) {
		b, found := join.Files(load(t, filepath.Join(all, from)), n, join.Pair{})
		var said []string
		for _, f := range found.Errors() {
			said = append(said, f.String())
		}
		return b, strings.Join(said, "\n")
	}
	for name, tt := range map[string]struct {
		from string
		node config.Node
		want string
	}{
		"the address is taken":        {"db1", node("db4", "10.0.0.12", cluster.DataRole), "10.0.0.12"},
		"the address is the clients'": {"db1", node("db4", "10.0.0.50", cluster.DataRole), "10.0.0.50"},
		"no name for a node":          {"db1", node("DB 4", "10.0.0.14", cluster.DataRole), "no name for a node"},
		"a witness has no passwords":  {"w1", node("db4", "10.0.0.14", cluster.DataRole), "ask a node with a server"},
	} {
		if _, said := files(tt.from, tt.node); !strings.Contains(said, tt.want) {
			t.Errorf("%s: %q, want %q", name, said, tt.want)
		}
	}
	if _, said := files("w1", node("w2", "10.0.0.14", cluster.WitnessRole)); said != "" {
		t.Errorf("a witness invites another one: %s", said)
	}

	db1 := filepath.Join(all, "db1")
	text, err := os.ReadFile(filepath.Join(db1, "baton.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	elsewhere := filepath.Join(t.TempDir(), "agent.password")
	put(t, filepath.Dir(elsewhere), "agent.password", "secret-8", 0o600)
	put(t, db1, "baton.yaml", strings.Replace(string(text), "password_file: agent.password", "password_file: "+elsewhere, 1), 0o644)
	if b, said := files("db1", node("db4", "10.0.0.14", cluster.DataRole)); said != "" || !slices.Equal(b.Lacks, []string{elsewhere}) {
		t.Errorf("%s; it lacks %v, want %s", said, b.Lacks, elsewhere)
	}
}
