package reclone

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/datadir"
)

// cloningServer is a fake MySQL server with the clone plugin.
type cloningServer struct {
	recloneServer
	db.Cloner
}

func (s cloningServer) Identify(context.Context) (db.Identity, error) {
	return db.Identity{DataDir: string(s.r.place)}, nil
}
func (cloningServer) ReadFileLayout(context.Context) (map[string]string, error) { return nil, nil }
func (cloningServer) CheckClonePlugin(context.Context) error                    { return nil }

// startLinkedHosts returns the primary db1, the replica db2, and db3, which can call both.
func startLinkedHosts(t *testing.T) map[cluster.NodeName]*recloneFixture {
	dir, loopback := t.TempDir(), netip.MustParseAddr("127.0.0.1")
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	ca, err := pki.NewAuthority("shop", time.Now())
	must(err)
	files := pki.Files{CA: filepath.Join(dir, "ca.crt")}
	must(ca.KeyPair().Write(files.CA, filepath.Join(dir, "ca.key")))
	var servers sync.WaitGroup
	t.Cleanup(servers.Wait)
	hosts, addresses := map[cluster.NodeName]*recloneFixture{}, map[cluster.NodeName]netip.AddrPort{}
	for _, n := range []cluster.NodeName{"db1", "db2", "db3"} {
		files.Cert, files.Key = filepath.Join(dir, string(n)+".crt"), filepath.Join(dir, string(n)+".key")
		pair, err := ca.IssueNodeCert(string(n), []netip.Addr{loopback}, time.Now())
		must(errors.Join(err, pair.Write(files.Cert, files.Key)))
		id, err := pki.LoadIdentity(files, string(n), []netip.Addr{loopback}, time.Now())
		must(err)
		anyPort := netip.AddrPortFrom(loopback, 0)
		nodes := map[cluster.NodeName]netip.AddrPort{"db1": addresses["db1"], "db2": addresses["db2"], "db3": anyPort, n: anyPort}
		link, err := peer.Listen(t.Context(), peer.Options{Self: n, Nodes: nodes, Server: id.ServerTLS(), Log: slog.New(slog.DiscardHandler),
			ClientTLS: func(to cluster.NodeName) *tls.Config { return id.ClientTLS(string(to)) }})
		must(err)

		h := newRecloneFixture(t)
		h.Self, h.Database, h.Link = n, cloningServer{recloneServer: recloneServer{r: h}}, func() *peer.Link { return link }
		h.Server = func() config.Server {
			return config.Server{Flavor: flavor.MySQL, Start: []string{"start"}, Stop: []string{"stop"}}
		}
		h.ClusterRecord = func() cluster.Record { return cluster.Record{Primary: "db1"} }
		h.RegisterHandlers(link)
		servers.Go(func() { _ = link.Serve(t.Context()) })
		hosts[n], addresses[n] = h, netip.MustParseAddrPort(link.Addr().String())
	}
	return hosts
}

func TestMeasureAutomaticReclone_NeedsRoomForEveryPossibleDonor(t *testing.T) {
	here, err := datadir.Dir(t.TempDir()).Inspect()
	if err != nil {
		t.Fatal(err)
	}
	const noLimit = 1 << 60
	large := here.FreeBytes / 4 * 3 // a reclone on request would be allowed
	type sizes = map[cluster.NodeName]int64
	for name, tt := range map[string]struct {
		data      sizes // the other servers have 3 bytes
		redo      sizes
		kept      int64
		limit     config.Bytes
		links     []cluster.NodeName // the nodes that the primary reaches in addition to db3 and a witness
		obstacles []string
		want      int64
		wantError string
	}{
		"the own data is the largest":    {data: sizes{"db3": 100}, limit: 100, want: 100},
		"the primary is the largest":     {data: sizes{"db1": 90}, kept: 10, limit: 100, want: 100},
		"a replica is the largest":       {data: sizes{"db1": 50, "db2": 100}, limit: 100, links: []cluster.NodeName{"db2"}, want: 100},
		"the large replica is offline":   {data: sizes{"db2": 101}, limit: 100, want: 3},
		"the own data exceeds the limit": {data: sizes{"db3": 101, "db1": 200}, limit: 100, wantError: "data of db3 and the old data"},
		"a replica exceeds the limit":    {data: sizes{"db2": 101}, limit: 100, links: []cluster.NodeName{"db2"}, wantError: "data of db2 and the old data"},
		"the old data exceeds the limit": {data: sizes{"db1": 90}, kept: 11, limit: 100, wantError: "data of db1 and the old data"},
		"no room for the own size":       {data: sizes{"db3": large}, limit: noLimit, wantError: "db3 would take more than half of the free space"},
		"no room for the primary's data": {data: sizes{"db1": large}, limit: noLimit, wantError: "db1 would take more than half of the free space"},
		"no room for the redo log":       {redo: sizes{"db1": large}, limit: 100, wantError: "db1 would take more than half of the free space"},
		"the primary reports no size":    {data: sizes{"db1": 0}, limit: 100, wantError: "measure the data of db1"},
		"a replica cannot be asked":      {limit: 100, links: []cluster.NodeName{"db4"}, wantError: "measure the data of db4"},
		"a table cannot be copied":       {limit: 100, obstacles: []string{"app.legacy"}, wantError: "app.legacy"},
	} {
		t.Run(name, func(t *testing.T) {
			hosts := startLinkedHosts(t)
			writeSparseFile := func(file string, size int64) {
				writeFile(t, file, "")
				if err := os.Truncate(file, size); err != nil {
					t.Fatal(err)
				}
			}
			for file, of := range map[string]sizes{"ibdata1": tt.data, "ib_logfile0": tt.redo} {
				for n, size := range of {
					writeSparseFile(filepath.Join(string(hosts[n].place), file), size)
				}
			}
			held := hosts["db3"]
			held.obstacles = tt.obstacles
			writeSparseFile(filepath.Join(held.place.OldDataPath(time.Unix(0, 0)), "ibdata1"), tt.kept)
			up := cluster.Fact{Server: cluster.ServerFact{State: cluster.ServerUp}}
			facts := map[cluster.NodeName]cluster.Fact{"db1": {Links: append(tt.links, "db3", "w1")}, "db2": up, "db3": up, "db4": up, "w1": {}}

			got, err := held.MeasureAutomaticReclone(t.Context(), tt.limit, facts)
			if got != tt.want || (err != nil) != (tt.wantError != "") || err != nil && !strings.Contains(err.Error(), tt.wantError) {
				t.Errorf("got %d, %v; want %d, %q", got, err, tt.want, tt.wantError)
			}
		})
	}
}
