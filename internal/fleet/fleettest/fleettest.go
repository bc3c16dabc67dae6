// Package fleettest simulates a fleet for tests: fake clusters behind real API servers, each with its
// own CA and a TLS listener on the loopback interface.
package fleettest

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// Token is the token that all simulated clusters accept. It has the role operator.
const Token = "baton_abcdefghijklmnopqrstuvwxyz"

// Fleet is a set of simulated clusters. They run until the test ends.
type Fleet struct {
	// Dir has the fleet file, the token file, the CA certificates and the sockets.
	Dir      string
	Clusters []*Cluster

	t testing.TB
}

// Cluster is a simulated cluster. Its first agent is the embedded fake agent.
type Cluster struct {
	*Agent
	// Entry is the cluster's entry in the fleet file. A test may change it before Fleet.WriteFile.
	Entry fleet.ClusterEntry

	fleet *Fleet
	index int
	tls   *tls.Config
}

// Agent is a fake agent with a TLS listener.
type Agent struct {
	*apitest.Cluster
	URL string

	isHanging atomic.Bool
	override  atomic.Pointer[func(http.Handler) http.Handler]
}

// New returns a fleet without clusters.
func New(t testing.TB) *Fleet {
	t.Helper()
	dir := testsuite.ShortTempDir(t)
	f := &Fleet{Dir: dir, t: t}
	f.write("fleet.token", []byte(Token+"\n"))
	return f
}

func (f *Fleet) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *Fleet) write(name string, content []byte) string {
	path := filepath.Join(f.Dir, name)
	f.check(os.WriteFile(path, content, 0o600))
	return path
}

// Add starts a cluster with one agent. The snapshot gets the given name and a VIP of its own. Labels
// have the form NAME=VALUE.
func (f *Fleet) Add(name string, s api.Snapshot, labels ...string) *Cluster {
	f.t.Helper()
	authority, err := pki.NewAuthority(name, time.Now())
	f.check(err)
	issued, err := authority.IssueNodeCert("agent", []netip.Addr{netip.MustParseAddr("127.0.0.1")}, time.Now())
	f.check(err)
	pair, err := tls.X509KeyPair(issued.Cert, issued.Key)
	f.check(err)
	c := &Cluster{fleet: f, index: len(f.Clusters), Entry: fleet.ClusterEntry{Name: name},
		tls: &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}}}
	c.Entry.CA = f.write(fmt.Sprintf("%s-%d.crt", name, c.index), authority.KeyPair().Cert)
	c.Entry.Labels, err = fleet.ParseLabels(labels)
	f.check(err)
	c.Agent = c.AddAgent(s)
	f.Clusters = append(f.Clusters, c)
	return c
}

// VIP returns the VIP that the cluster's snapshots get.
func (c *Cluster) VIP() netip.Addr {
	return netip.AddrFrom4([4]byte{10, 78, byte(c.index / 250), byte(1 + c.index%250)})
}

// Adapt returns a snapshot with the cluster's name and VIP.
func (c *Cluster) Adapt(s api.Snapshot) api.Snapshot {
	s.Settings.Cluster, s.Addresses.Writers = c.Entry.Name, []netip.Addr{c.VIP()}
	for name, f := range s.Facts {
		if len(f.Value.Addresses) > 0 {
			f.Value.Addresses = []string{c.VIP().String()}
			s.Facts[name] = f
		}
	}
	return s
}

// AddAgent starts another agent of the cluster, which has its own state.
func (c *Cluster) AddAgent(s api.Snapshot) *Agent {
	f := c.fleet
	socket := filepath.Join(f.Dir, c.Entry.Name+".sock")
	if _, err := os.Stat(socket); err == nil {
		socket = fmt.Sprintf("%s.%d.%d", socket, c.index, len(c.Entry.Agents))
	}
	a := &Agent{Cluster: apitest.Start(f.t, socket, c.Adapt(s))}
	_, err := a.Server.Tokens.AddWithSecretHash(f.t.Context(), "fleet", auth.Operator, "test", 0, auth.HashSecret(Token))
	f.check(err)

	l, err := net.Listen("tcp", "127.0.0.1:0")
	f.check(err)
	a.URL = "https://" + l.Addr().String()
	c.Entry.Agents = append(c.Entry.Agents, a.URL)
	handler, ended := a.NetworkHandler(), make(chan struct{})
	secure := &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if a.isHanging.Load() {
			_, _ = hello.Conn.Read(make([]byte, 1)) // The read returns when the client gives up.
		}
		return c.tls, nil
	}}
	server := &http.Server{ReadHeaderTimeout: time.Minute, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if a.isHanging.Load() {
				<-r.Context().Done()
			} else if wrap := a.override.Load(); wrap != nil {
				(*wrap)(handler).ServeHTTP(w, r)
			} else {
				handler.ServeHTTP(w, r)
			}
		})}
	go func() {
		defer close(ended)
		_ = server.Serve(tls.NewListener(l, secure)) // Serve returns an error after Close.
	}()
	f.t.Cleanup(func() {
		_ = server.Close()
		<-ended
	})
	return a
}

// Hang makes the agent accept connections but never respond, like a frozen host.
func (a *Agent) Hang() { a.isHanging.Store(true) }

// Recover makes the agent respond again after Hang.
func (a *Agent) Recover() { a.isHanging.Store(false) }

// Intercept passes the agent's network requests through wrap.
func (a *Agent) Intercept(wrap func(next http.Handler) http.Handler) { a.override.Store(&wrap) }

// WriteFile writes the fleet file with all clusters and returns its path.
func (f *Fleet) WriteFile() string {
	var entries []fleet.ClusterEntry
	for _, c := range f.Clusters {
		entries = append(entries, c.Entry)
	}
	content, err := yaml.Marshal(map[string]any{"token_file": "fleet.token", "clusters": entries})
	f.check(err)
	path := filepath.Join(f.Dir, "fleet.yaml")
	f.check(os.Rename(f.write("fleet.yaml.new", content), path))
	return path
}
