package embed_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/coord/store/embed"
	"github.com/baton-db/baton/internal/core/cluster"
)

func timeoutContext(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestMoveLeader_TransfersEtcdLeadership(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	n.start(nodeNames...)
	for _, to := range []cluster.NodeName{"w1", "db1", "db2", "w1"} {
		m := n.members[to]
		n.eventually("the leadership moves to "+string(to), func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			return m.MoveLeader(ctx, to) // requested by a follower
		})

		if !m.IsLeader() {
			t.Errorf("%s requested the leadership but is not the leader", to)
		}
		for _, other := range nodeNames {
			n.eventually(string(other)+" knows the new leader", func(context.Context) error {
				if l, of := n.members[other].Leader(); l != to || of != 3 {
					return fmt.Errorf("%s reports leader %q and %d members", other, l, of)
				}
				return nil
			})
		}
	}

	if err := n.members["w1"].MoveLeader(timeoutContext(t, testTimeout), "db2"); err != nil {
		t.Error(err)
	}
	get := func(m *embed.Member, wait time.Duration) error {
		_, err := m.Backend().Get(timeoutContext(t, wait), "any")
		return err
	}
	n.stop("db2") // a leader transfers the leadership when it is closed
	n.put("db1", "after")
	if err := get(n.members["db1"], testTimeout); err != nil {
		t.Error(err)
	}
	n.stop("w1")
	if err := get(n.members["db1"], time.Second); !errors.Is(err, store.ErrNoQuorum) {
		t.Errorf("read with two of three members stopped: got %v, want ErrNoQuorum", err)
	}
	st, err := n.members["db1"].Backend().Status(timeoutContext(t, time.Second))
	for _, m := range st.Members {
		if errText := fmt.Sprint(m.Err); m.Name != "db1" && !strings.Contains(errText, "member "+m.Name+" does not respond") {
			t.Errorf("%s is stopped, but its reported error is: %s (%v)", m.Name, errText, err)
		}
	}
}

// This happens if the primary's agent is about to restart, and at the same moment another agent
// moves the store leadership to the primary's host.
func TestStepDown_SucceedsEvenIfLeadershipMovesBack(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	n.start(nodeNames...)
	db1, others := n.members["db1"], []*embed.Member{n.members["db2"], n.members["w1"]}
	n.makeLeader("db1", "db1")
	back := make(chan struct{})
	go func() {
		defer close(back)
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for t.Context().Err() == nil {
			for _, m := range others {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				moved := m.IsLeader() && m.MoveLeader(ctx, "db1") == nil
				cancel()
				if moved {
					return
				}
			}
			<-tick.C
		}
	}()

	n.eventually("the leadership is transferred back", func(context.Context) error {
		n.makeLeader("db1", "db1")
		if err := db1.StepDown(timeoutContext(t, testTimeout)); err != nil {
			t.Errorf("StepDown failed: %v", err)
		}
		select {
		case <-back:
			return nil
		default:
			return errors.New("not yet")
		}
	})
}

func TestRestart_KeepsMemberID(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	n.start(nodeNames...)
	n.put("db1", "before")
	id := n.members["db2"].ID()
	n.stop("db2")
	n.put("db1", "meanwhile")
	n.start("db2")
	n.waitForKey("db2", "before")
	n.waitForKey("db2", "meanwhile")
	if got := n.members["db2"].ID(); got != id {
		t.Errorf("the member ID is %x after the restart, want %x", got, id)
	}
}

func TestReplaceMember_RestoresMemberThatLostItsData(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	n.start(nodeNames...)
	n.put("db1", "before")
	id := n.members["db2"].ID()
	n.stop("db2")
	o := n.options("db2")
	old := o.DataDir + ".old"
	if err := os.Rename(o.DataDir, old); err != nil {
		t.Fatal(err)
	}

	// The marker file shows that the node was a member.
	_, err := embed.Start(timeoutContext(t, testTimeout), o)
	if !errors.Is(err, embed.ErrDataLost) || !strings.Contains(err.Error(), "`baton store member replace db2`") {
		t.Fatalf("with an empty directory: %v", err)
	}
	// Without the marker file, the other members still know it.
	if err := os.Remove(o.DataDir + ".member"); err != nil {
		t.Fatal(err)
	}
	if _, err := embed.Start(timeoutContext(t, testTimeout), o); !errors.Is(err, embed.ErrDataLost) {
		t.Fatalf("with everything wiped: %v", err)
	}

	replaced := make(chan error, 1)
	go func() { replaced <- n.members["db1"].Replace(timeoutContext(t, testTimeout), "db2") }()
	n.eventually("db2 may start", func(ctx context.Context) error {
		m, err := embed.Start(ctx, o)
		if err == nil {
			n.members["db2"] = m
		} else if !errors.Is(err, embed.ErrDataLost) && !errors.Is(err, embed.ErrNotMember) {
			t.Errorf("unexpected error before the invitation: %v", err)
		}
		return err
	})
	if err := <-replaced; err != nil {
		t.Fatal(err)
	}
	n.waitForKey("db2", "before")
	if got := n.members["db2"].ID(); got == id {
		t.Errorf("the member ID is still %x", got)
	}
	// The new member votes: db1 and db2 alone form a quorum.
	n.stop("w1")
	n.put("db1", "after")
	n.waitForKey("db2", "after")
	n.start("w1")

	// The old member is rejected if its data directory is restored.
	n.stop("db2")
	if err := errors.Join(os.Rename(o.DataDir, o.DataDir+".new"), os.Rename(old, o.DataDir)); err != nil {
		t.Fatal(err)
	}
	m, err := embed.Start(timeoutContext(t, testTimeout), o)
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-m.Done():
		if !errors.Is(m.Err(), embed.ErrRemoved) || !strings.Contains(m.Err().Error(), o.DataDir) {
			t.Errorf("the replaced member stopped with an unexpected error: %v", m.Err())
		}
	case <-time.After(testTimeout):
		t.Error("the replaced member is still running")
	}
	if err := m.Close(timeoutContext(t, testTimeout)); err != nil {
		t.Error(err)
	}
}

func TestReplaceMember_RejectsRunningOrUnknownMember(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	n.start(nodeNames...)
	for node, want := range map[cluster.NodeName]error{"db2": embed.ErrMemberRunning,
		"db1": embed.ErrMemberRunning, "db7": embed.ErrNoSuchNode} {
		if err := n.members["db1"].Replace(timeoutContext(t, testTimeout), node); !errors.Is(err, want) {
			t.Errorf("replace %s through db1: got error %v", node, err)
		}
	}

	if err := n.members["db1"].PromoteMember(timeoutContext(t, testTimeout), "db2", n.members["db2"].ID()); err != nil {
		t.Errorf("promote db2, which already votes: %v", err)
	}
	if err := n.members["db1"].PromoteMember(timeoutContext(t, testTimeout), "db2", 4711); !errors.Is(err, embed.ErrNotInvited) {
		t.Errorf("promote an unknown member: got error %v", err)
	}
	n.put("db1", "all the same")
}

func TestBootstrap_RequiresAllNodes(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	_, err := embed.Start(timeoutContext(t, time.Second), n.options("db1"))
	if !errors.Is(err, embed.ErrBootstrapUnconfirmed) || !strings.Contains(err.Error(), "db2") ||
		!strings.Contains(err.Error(), "w1") {
		t.Fatalf("start only one of three nodes: got error %v", err)
	}
	if _, err := os.Stat(filepath.Join(n.options("db1").DataDir, "member")); !os.IsNotExist(err) {
		t.Errorf("the failed start left files behind: %v", err)
	}
	n.start(nodeNames...)
	n.put("w1", "founded")
}

func TestPeerListener_RejectsNonMembers(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	n.start(nodeNames...)
	n.stop("w1")
	other, err := pki.NewAuthority("shop", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	pair, err := other.IssueNodeCert("w1", nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if err := pair.Write(filepath.Join(dir, "w1.crt"), filepath.Join(dir, "w1.key")); err != nil {
		t.Fatal(err)
	}
	client, err := n.ca.IssueNodeCert("outsider", nil, time.Now()) // signed by the cluster CA, but not a node
	if err != nil {
		t.Fatal(err)
	}
	ours, err := tls.X509KeyPair(client.Cert, client.Key)
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	for name, cert := range map[string][]tls.Certificate{"from another CA": {theirs},
		"for an unknown node": {ours}, "none": nil} {
		if err := sendPeerRequest(n.peers["db1"].String(), cert); err == nil {
			t.Errorf("a peer was accepted with this certificate: %s", name)
		}
	}

	node, err := tls.LoadX509KeyPair(n.options("db2").Cert, n.options("db2").Key)
	if err != nil {
		t.Fatal(err)
	}
	if err := sendPeerRequest(n.peers["db1"].String(), []tls.Certificate{node}); err != nil {
		t.Errorf("a node was rejected: %v", err)
	}
}

// sendPeerRequest sends a request to a member's peer listener with the given client certificates.
func sendPeerRequest(addr string, certs []tls.Certificate) error {
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: testTimeout},
		Config: &tls.Config{Certificates: certs, InsecureSkipVerify: true}} //nolint:gosec // the server's judgement is tested
	c, err := d.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		return err
	}
	if _, err := c.Write([]byte("GET /version HTTP/1.0\r\n\r\n")); err != nil {
		return err
	}
	_, err = c.Read(make([]byte, 1))
	return err
}

func TestSocketPath_IsAccessibleOnlyToOwner(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	run, err := os.MkdirTemp("/tmp", "bst-") // a socket path is limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(run) })
	o := n.options("db1")
	o.RunDir = run
	o.Peers = map[cluster.NodeName]netip.AddrPort{"db1": n.peers["db1"]}
	m, err := embed.Start(timeoutContext(t, testTimeout), o)
	if err != nil {
		t.Fatal(err)
	}
	n.members["db1"] = m
	<-m.Ready()
	for _, c := range []struct {
		path string
		want os.FileMode
	}{{o.SocketPath(), 0o600}, {filepath.Dir(o.SocketPath()), 0o700}, {o.DataDir, 0o700}} {
		if st, err := os.Stat(c.path); err != nil || st.Mode().Perm() != c.want {
			t.Errorf("%s: mode %v, %v", c.path, st.Mode(), err)
		}
	}

	c, err := clientv3.New(clientv3.Config{Endpoints: []string{"unix:" + o.SocketPath()}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Put(timeoutContext(t, testTimeout), "k", "v"); err != nil {
		t.Error(err)
	}

	// Another client's open watch must not delay Close for seconds.
	<-c.Watch(timeoutContext(t, testTimeout), "k", clientv3.WithCreatedNotify())
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	defer cancel()
	delete(n.members, "db1")
	over := make(chan error, 1)
	go func() { over <- m.Close(ctx) }()
	select {
	case err := <-over:
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	case <-time.After(testTimeout):
		t.Error("Close did not return")
	}
}

func TestStart_CorruptWALReturnsError(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	o := n.options("db1")
	o.Peers = map[cluster.NodeName]netip.AddrPort{"db1": n.peers["db1"]}
	m, err := embed.Start(timeoutContext(t, testTimeout), o)
	if err != nil {
		t.Fatal(err)
	}
	n.members["db1"] = m
	<-m.Ready()
	n.put("db1", "k")
	n.stop("db1")
	logs, err := filepath.Glob(filepath.Join(o.DataDir, "member", "wal", "*.wal"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("no WAL file found: %v", err)
	}
	for _, l := range logs {
		if err := os.WriteFile(l, []byte(strings.Repeat("torn", 4096)), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if m, err := embed.Start(timeoutContext(t, testTimeout), o); err == nil {
		n.members["db1"] = m
		t.Error("the member started with a corrupt WAL")
	} else if !strings.Contains(err.Error(), o.DataDir) {
		t.Errorf("the error does not name the data directory: %v", err)
	}

	// After the failed start, an etcd goroutine may still create a WAL file, which would make the
	// cleanup of the temporary directory fail. It cannot do so once the path is gone.
	if err := os.Rename(o.DataDir, o.DataDir+".corrupt"); err != nil {
		t.Fatal(err)
	}
}

func TestClose_LeaksNoGoroutines(t *testing.T) {
	// This test is not parallel, because it would find the goroutines of other tests' members.
	before := goleak.IgnoreCurrent()
	n := newTestCluster(t)
	n.start(nodeNames...)
	n.put("db1", "k")
	watched := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		defer close(watched)
		for range store.New(n.members["db1"].Backend(), "c", store.Options{}).Watch(ctx, 1) {
			return
		}
	}()

	if _, err := store.New(n.members["db2"].Backend(), "c", store.Options{}).PutNodeFact(timeoutContext(t, testTimeout),
		cluster.Fact{Schema: 1, Node: "db1"}); err != nil {
		t.Error(err)
	}
	<-watched
	cancel()
	n.closeAll()

	// etcd does not wait for its peer connections to close. They end after a timeout of 5 s.
	n.eventually("all goroutines have ended", func(context.Context) error { return goleak.Find(before) })
}

func TestStart_ReportsAllInvalidOptions(t *testing.T) {
	_, err := embed.Start(t.Context(), embed.Options{Self: "db1", DataDir: "/x/data", MarkerFile: "/x/data/marker",
		HeartbeatInterval: time.Second, ElectionTimeout: 2 * time.Second,
		Peers: map[cluster.NodeName]netip.AddrPort{"a,b": {}}})
	for _, want := range []string{"Cluster is empty", "CA is empty", "Cert is empty", "Key is empty",
		"does not contain \"db1\"", "\"a,b\" is not a valid member name", "a,b needs an IP address", "at least 5 times",
		"outside Options.DataDir"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not contain %q: %v", want, err)
		}
	}
}
