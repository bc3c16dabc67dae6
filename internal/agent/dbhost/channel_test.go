package dbhost

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/continuity"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

func TestWithLocalFiles_ReplacesMissingTLSFiles(t *testing.T) {
	dir := t.TempDir()
	here, gone := filepath.Join(dir, "here"), filepath.Join(dir, "gone")
	if err := os.WriteFile(here, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	own := cluster.ChannelTLS{CA: "/own-ca", Cert: "/own-cert", Key: "/own-key"}
	for _, tt := range [][3]cluster.ChannelTLS{
		{{CA: here, Cert: here, Key: here}, own, {CA: here, Cert: here, Key: here}},
		{{CA: gone, Cert: here, Key: gone}, own, own},
		{{Verify: true, CA: gone}, {}, {Verify: true, CA: gone}},
	} {
		if got := withLocalTLSFiles(tt[0], tt[1]); got != tt[2] {
			t.Errorf("%+v: got %+v, want %+v", tt[0], got, tt[2])
		}
	}
}

func newTestChannelManager(c *config.Config, now func() cluster.Instant) *replicationChannelManager {
	return &replicationChannelManager{config: c, activeConfig: func() *config.Active { return &config.Active{} },
		clock: now, tlsFailures: map[cluster.ChannelTLS]tlsFailure{}, log: slog.New(slog.DiscardHandler),
		loginBackoff: func(cluster.NodeName) *dbtls.LoginBackoff { return nil },
		nodeFacts:    func() map[cluster.NodeName]cluster.Fact { return nil }}
}

// A connection that breaks during the first handshake must not leave the channel unencrypted for
// long. Options that fail again must not interrupt replication often.
func TestDesiredSource_RetriesFailedTLSSoonOnlyOnce(t *testing.T) {
	var now cluster.Instant
	c := &config.Config{}
	c.Server.Replication.TLS = true
	m := newTestChannelManager(c, func() cluster.Instant { return now })
	m.state.Trial = cluster.ChannelTLS{Enabled: true}
	failed := cluster.ServerFact{Replica: cluster.ReplicaFact{Source: "db1", TLS: m.state.Trial, TLSFailed: true}}
	for _, step := range []struct {
		at            time.Duration
		fails, wantOn bool
	}{
		{at: 0, wantOn: true},
		{at: time.Second, fails: true},
		{at: 2 * time.Second, fails: true}, // the server still shows the same failure
		{at: 11 * time.Second},
		{at: 12 * time.Second, wantOn: true},
		{at: 13 * time.Second, fails: true},
		{at: 10 * time.Minute},
		{at: 10*time.Minute + 13*time.Second, wantOn: true},
	} {
		now = cluster.Instant(0).Add(step.at)
		if step.fails {
			m.observe(failed, continuity.ChannelPositioning{})
		}
		if got := m.desiredSource("db1", nil).TLS.Enabled; got != step.wantOn {
			t.Errorf("after %s, TLS is enabled: %t, want %t", step.at, got, step.wantOn)
		}
	}
}

// The server is also polled between the choice of new options and the statement that sets them.
// Such a poll shows the previous options, and must not prevent the fallback.
func TestDesiredSource_FallsBackDespitePollDuringReconnect(t *testing.T) {
	plain, encrypted := cluster.ChannelTLS{}, cluster.ChannelTLS{Enabled: true}
	verified := cluster.ChannelTLS{Enabled: true, Verify: true, CA: "/ca.pem"}
	for name, wantOrder := range map[string][]cluster.ChannelTLS{
		"encrypted channel": {verified, encrypted},
		"plain channel":     {verified, encrypted, plain},
	} {
		t.Run(name, func(t *testing.T) {
			c := &config.Config{DataDir: t.TempDir()}
			c.Server.Replication.TLS, c.Server.Replication.CA = true, verified.CA
			m := newTestChannelManager(c, func() cluster.Instant { return 0 })
			replica := cluster.ReplicaFact{Source: "db1", Receiver: true, TLS: wantOrder[len(wantOrder)-1]}
			poll := func() { m.observe(cluster.ServerFact{Replica: replica}, continuity.ChannelPositioning{}) }
			poll()
			for i, want := range wantOrder {
				got := m.prepareSource("db1").TLS
				if got != want {
					t.Fatalf("attempt %d uses %+v, want %+v", i+1, got, want)
				}
				poll()
				replica = cluster.ReplicaFact{Source: "db1", TLS: got, TLSFailed: true}
				poll()
			}
		})
	}
}
