package store_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

// adminClient returns a client that acts as the administrator of the external etcd.
func adminClient(t *testing.T, s *etcdServer, change ...func(*clientv3.Config)) *clientv3.Client {
	t.Helper()
	conf := clientv3.Config{Endpoints: []string{s.Client}, TLS: s.clientTLS(t), Logger: zap.NewNop(), DialTimeout: testTimeout}
	for _, c := range change {
		c(&conf)
	}
	client, err := clientv3.New(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// hasRevision reports whether rev can still be read, that is, has not been compacted.
func hasRevision(t *testing.T, c *clientv3.Client, rev int64) bool {
	t.Helper()
	_, err := c.Get(timeoutContext(t, testTimeout), "/baton/", clientv3.WithPrefix(), clientv3.WithRev(rev))
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		t.Fatal(err)
	}
	return err == nil
}

func TestCompactor_DoesNotCompactSharedEtcd(t *testing.T) {
	all := startEtcdCluster(t)
	b := dial(t, all[0], testTimeout, all[0].Client, all[1].Client, all[2].Client)
	s, c := store.New(b, "shop", store.Options{}), adminClient(t, all[0])
	write := func() int64 {
		rev, err := s.PutNodeFact(timeoutContext(t, testTimeout), cluster.Fact{Schema: 1, Node: "db1"})
		if err != nil {
			t.Fatal(err)
		}
		return int64(rev)
	}
	now := time.Now()
	runOnce := func(u *store.Compactor, after time.Duration) string {
		t.Helper()
		now = now.Add(after)
		problem, err := u.RunOnce(timeoutContext(t, testTimeout), now)
		if err != nil {
			t.Fatal(err)
		}
		return problem
	}

	u := store.NewCompactor(b)
	first := write()
	runOnce(u, 0)
	write()
	if runOnce(u, 5*time.Minute); !hasRevision(t, c, first) {
		t.Error("a revision that is five minutes old was compacted")
	}
	second := write()
	if reported := runOnce(u, 10*time.Minute); reported != "" || hasRevision(t, c, first) || !hasRevision(t, c, second) {
		t.Errorf("dedicated etcd after ten minutes: problem %q; first revision retained: %t, last revision retained: %t", reported,
			hasRevision(t, c, first), hasRevision(t, c, second))
	}

	if _, err := c.Put(timeoutContext(t, testTimeout), "/registry/pods/a", "another application's value"); err != nil {
		t.Fatal(err)
	}
	third := write()
	if reported := runOnce(u, time.Hour); reported != "" {
		t.Errorf("a problem was reported before the compaction was overdue: %q", reported)
	}
	write()
	if reported := runOnce(u, 3*time.Hour); !strings.Contains(reported,
		"etcd has not been compacted for 2h0m0s, and Baton does not compact it") || !hasRevision(t, c, third) {
		t.Errorf("shared etcd without compaction: problem %q; old revision retained: %t", reported, hasRevision(t, c, third))
	}
	if _, err := c.Compact(timeoutContext(t, testTimeout), write()); err != nil {
		t.Fatal(err)
	}
	if reported := runOnce(u, time.Minute); reported != "" {
		t.Errorf("a problem was reported after the administrator compacted: %q", reported)
	}
}
