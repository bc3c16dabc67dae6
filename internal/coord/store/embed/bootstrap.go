package embed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	etcd "go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// peerPollInterval is the pause between two rounds of queries to the other nodes.
const peerPollInterval = 100 * time.Millisecond

// bootstrapConfig specifies how etcd starts with an empty data directory. etcd ignores it if data
// exists.
type bootstrapConfig struct {
	state          string // initial cluster state: new or existing
	initialCluster string // etcd member list in the form name=URL
}

// chooseBootstrapConfig returns the configuration with which the etcd member may start. A member with
// data may always start. A member without data needs confirmation from the other nodes.
func (m *Member) chooseBootstrapConfig(ctx context.Context) (bootstrapConfig, error) {
	if err := m.undoInterruptedFirstStart(); err != nil {
		return bootstrapConfig{}, err
	}
	marked, err := readMemberIDFile(m.opts)
	if err != nil {
		return bootstrapConfig{}, err
	}
	if wal.Exist(filepath.Join(m.opts.DataDir, "member", "wal")) {
		return m.newClusterConfig(), nil
	}
	if left, err := os.ReadDir(filepath.Join(m.opts.DataDir, "member", "snap")); err == nil && len(left) > 0 {
		return bootstrapConfig{}, fmt.Errorf("%w: %s has an etcd database but no write-ahead log. %s", ErrDataLost, m.opts.DataDir, m.memberReplaceHint())
	}
	if len(m.opts.Peers) == 1 {
		if marked != nil {
			return bootstrapConfig{}, fmt.Errorf("%w: %s shows that this node was a member, but %s is empty. Restore the data, or remove that file to start with an empty store", ErrDataLost, m.opts.MarkerFile, m.opts.DataDir)
		}
		return m.newClusterConfig(), nil
	}
	return m.negotiateBootstrap(ctx, marked)
}

// negotiateBootstrap polls the other nodes until their responses show whether this etcd member may
// start with an empty data directory. While it waits, it tells the other nodes that this node is
// new.
func (m *Member) negotiateBootstrap(ctx context.Context, savedIdentity *memberIdentity) (bootstrapConfig, error) {
	stopAnnouncing, err := m.announceNewNode(savedIdentity)
	if err != nil {
		return bootstrapConfig{}, err
	}
	defer stopAnnouncing()
	lastLogged := ""
	for {
		responses := m.queryAllPeers(ctx)
		f, missing, err := m.decideBootstrap(savedIdentity, responses)
		if err != nil || f != (bootstrapConfig{}) {
			return f, err
		}
		waits := describePeerErrors(missing, responses)
		if waits != lastLogged {
			m.log.Warn("the local store is empty; waiting for all other nodes to confirm that they are new too before creating it", "node",
				m.opts.Self, "waiting", waits)
			lastLogged = waits
			if m.opts.OnWait != nil {
				m.opts.OnWait(fmt.Sprintf("its store is empty, and it has no response from %s. Start the agents there, allow TCP port %d "+
					"and peer.port between the nodes, and give all nodes the same tls.ca", waits, m.opts.Peers[m.opts.Self].Port()))
			}
		}
		if !clock.Sleep(ctx, peerPollInterval) {
			return bootstrapConfig{}, fmt.Errorf("%w: no response yet from %s (%w). Start baton there; if a node is permanently lost, replace it with another node in the configuration", ErrBootstrapUnconfirmed, waits, ctx.Err())
		}
	}
}

// decideBootstrap decides from the other nodes' responses how this etcd member may start. If it
// returns neither a configuration nor an error, the caller must wait until the returned unreachable
// nodes respond.
func (m *Member) decideBootstrap(savedIdentity *memberIdentity, responses map[cluster.NodeName]peerResponse) (config bootstrapConfig,
	unreachable []cluster.NodeName, err error) {
	started, absent := false, cluster.NodeName("")
	for name, a := range responses {
		switch a.state {
		case peerUnreachable:
			unreachable = append(unreachable, name)
		case peerRunning:
			e, listed := m.findLocalMember(a.members)
			switch {
			case !listed:
				absent = name
			case e.Name == "" && (savedIdentity == nil || savedIdentity.Member != formatMemberID(e.ID)):
				return m.joinConfig(a.members, e), nil, nil
			case e.Name == "" || len(e.ClientURLs) > 0:
				started = true
			}
		}
	}

	slices.Sort(unreachable)
	switch {
	case started || savedIdentity != nil:
		return bootstrapConfig{}, nil, fmt.Errorf("%w: %s is empty, but this node was a member of the store. It must not start with its old identity. %s", ErrDataLost, m.opts.DataDir, m.memberReplaceHint())
	case absent != "":
		return bootstrapConfig{}, nil, fmt.Errorf("%w: %s does not list this node as a member. %s", ErrNotMember, absent, m.memberReplaceHint())
	case len(unreachable) > 0:
		return bootstrapConfig{}, unreachable, nil
	}

	return m.newClusterConfig(), nil, nil
}

func (m *Member) memberReplaceHint() string {
	return fmt.Sprintf("On another node, run `baton store member replace %s`: with an empty directory, this node then joins as a new member and copies all data", m.opts.Self)
}

// findLocalMember returns this node's entry in the etcd member list.
func (m *Member) findLocalMember(members []etcdMemberListEntry) (etcdMemberListEntry, bool) {
	i := slices.IndexFunc(members, func(e etcdMemberListEntry) bool {
		return e.Name == string(m.opts.Self) || slices.Contains(e.PeerURLs, m.opts.peerURL(m.opts.Self))
	})
	if i < 0 {
		return etcdMemberListEntry{}, false
	}
	return members[i], true
}

// newClusterConfig returns the configuration that creates a new store from all configured nodes.
func (m *Member) newClusterConfig() bootstrapConfig {
	var all []string
	for _, n := range m.opts.nodeNames() {
		all = append(all, string(n)+"="+m.opts.peerURL(n))
	}
	return bootstrapConfig{etcd.ClusterStateFlagNew, strings.Join(all, ",")}
}

// joinConfig returns the configuration for joining a running store that has invited this node. etcd
// requires the exact current member list.
func (m *Member) joinConfig(members []etcdMemberListEntry, self etcdMemberListEntry) bootstrapConfig {
	var all []string
	for _, e := range members {
		name := e.Name
		switch {
		case e.ID == self.ID:
			name = string(m.opts.Self)
		case name == "":
			name = "unstarted-" + formatMemberID(e.ID)
		}
		for _, u := range e.PeerURLs {
			all = append(all, name+"="+u)
		}
	}
	return bootstrapConfig{etcd.ClusterStateFlagExisting, strings.Join(all, ",")}
}

// announceNewNode starts an HTTPS server that reports to the other nodes that this node has never
// been an etcd member. It starts none if this node has been a member before.
func (m *Member) announceNewNode(savedIdentity *memberIdentity) (stopAnnouncing func(), err error) {
	if savedIdentity != nil {
		return func() {}, nil
	}
	info := m.opts.tlsInfo()
	var l net.Listener
	if l, err = listenTemporarily(m.opts.Peers[m.opts.Self]); err == nil {
		l, err = transport.NewTLSListener(l, &info)
	}
	if err != nil {
		return nil, fmt.Errorf("listen for queries from the other nodes: %w", err)
	}
	srv := &http.Server{
		ReadHeaderTimeout: peerQueryTimeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(newNodeHeader, m.opts.Cluster)
			w.WriteHeader(http.StatusNotFound)
		}),
	}

	over := make(chan struct{})
	go func() {
		defer close(over)
		if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			m.log.Warn("failed to serve the other nodes' queries about whether this node is new", "node", m.opts.Self, "err", err)
		}
	}()
	return func() {
		_ = srv.Close()
		<-over
	}, nil
}

func describePeerErrors(names []cluster.NodeName, responses map[cluster.NodeName]peerResponse) string {
	var all []string
	for _, n := range names {
		all = append(all, fmt.Sprintf("%s (%v)", n, responses[n].err))
	}
	return strings.Join(all, ", ")
}
