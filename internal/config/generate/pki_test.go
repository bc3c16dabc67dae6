package generate_test

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/mariadb"
)

// The components of `baton init` must work together: on every node, the configuration loader and
// package pki accept the generated files.
func TestInit_GeneratedFilesLoadWithRealCertificates(t *testing.T) {
	now := time.Now()
	dir := filepath.Join(t.TempDir(), "shop")
	opts := generate.Options{
		Dir: dir, Cluster: "shop",
		Nodes: []config.Node{
			{Name: "db1", Address: netip.MustParseAddr("10.77.0.11")},
			{Name: "db2", Address: netip.MustParseAddr("fd77::12")},
			{Name: "w1", Address: netip.MustParseAddr("10.77.0.20"), Role: cluster.WitnessRole},
		},
		IssueCertificates: func(name string, nodes []config.Node, _ []netip.Addr) (generate.Certificates, error) {
			ca, err := pki.NewAuthority(name, now)
			if err != nil {
				return generate.Certificates{}, err
			}
			c := generate.Certificates{CA: ca.KeyPair().Cert, CAKey: ca.KeyPair().Key, Nodes: map[cluster.NodeName]generate.KeyPair{}}
			for _, n := range nodes {
				p, err := ca.IssueNodeCert(string(n.Name), []netip.Addr{n.Address}, now)
				if err != nil {
					return generate.Certificates{}, err
				}
				c.Nodes[n.Name] = generate.KeyPair(p)
			}
			return c, nil
		},
		SQL: func(a generate.Accounts) (string, error) {
			return strings.Join(mariadb.LeastPrivilegeSQL(db.Accounts{
				Agent: db.Account(a.Agent), Probe: db.Account(a.Probe), Replication: db.Account(a.Replication),
			}), ";\n") + ";\n", nil
		},
	}

	if _, found := generate.Init(opts); len(found) > 0 {
		t.Fatal(found)
	}
	for _, n := range opts.Nodes {
		cfg, found := config.Load(filepath.Join(dir, string(n.Name), "baton.yaml"))
		if err := found.Err(); err != nil {
			t.Fatal(err)
		}
		if found := cfg.CheckFiles(now); len(found) > 0 {
			t.Errorf("%s: %s", n.Name, found)
		}
		if _, err := pki.LoadIdentity(pki.Files(cfg.TLS), string(n.Name), []netip.Addr{n.Address}, now); err != nil {
			t.Errorf("%s: %v", n.Name, err)
		}
	}
}
