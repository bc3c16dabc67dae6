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

// owner is the client of whoever runs that etcd.
func owner(t *testing.T, s *server, change ...func(*clientv3.Config)) *clientv3.Client {
	t.Helper()
	conf := clientv3.Config{Endpoints: []string{s.Client}, TLS: s.tls(t), Logger: zap.NewNop(), DialTimeout: patience}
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

// keepsFrom reports whether an etcd still has what it had at a revision.
func keepsFrom(t *testing.T, c *clientv3.Client, rev int64) bool {
	t.Helper()
	_, err := c.Get(within(t, patience), "/baton/", clientv3.WithPrefix(), clientv3.WithRev(rev))
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		t.Fatal(err)
	}
	return err == nil
}

// TestAnEtcdOfBatonsAloneForgetsAndAnothersIsLeftAlone.
func TestAnEtcdOfBatonsAloneForgetsAndAnothersIsLeftAlone(t *testing.T) {
	all := servers(t)
	b := dial(t, all[0], patience, all[0].Client, all[1].Client, all[2].Client)
	s, c := store.New(b, "shop", store.Options{}), owner(t, all[0])
	write := func() int64 {
		rev, err := s.PutFact(within(t, patience), cluster.Fact{Schema: 1, Node: "db1"})
		if err != nil {
			t.Fatal(err)
		}
		return int64(rev)
	}
	now := time.Now()
	look := func(u *store.Upkeep, after time.Duration) string {
		t.Helper()
		now = now.Add(after)
		problem, err := u.Look(within(t, patience), now)
		if err != nil {
			t.Fatal(err)
		}
		return problem
	}

	u := store.NewUpkeep(b)
	first := write()
	look(u, 0)
	write()
	if look(u, 5*time.Minute); !keepsFrom(t, c, first) {
		t.Error("it has forgotten what is five minutes old")
	}
	second := write()
	if said := look(u, 10*time.Minute); said != "" || keepsFrom(t, c, first) || !keepsFrom(t, c, second) {
		t.Errorf("of Baton alone, ten minutes later: %q; it has the first: %t, the last: %t", said,
			keepsFrom(t, c, first), keepsFrom(t, c, second))
	}

	if _, err := c.Put(within(t, patience), "/registry/pods/a", "somebody else's"); err != nil {
		t.Fatal(err)
	}
	third := write()
	if said := look(u, time.Hour); said != "" {
		t.Errorf("before its owner has had time: %q", said)
	}
	write()
	if said := look(u, 3*time.Hour); !strings.Contains(said,
		"it has forgotten nothing for 2h0m0s and others use it too") || !keepsFrom(t, c, third) {
		t.Errorf("others use it, and nobody has it forget: %q; it has what was then: %t", said, keepsFrom(t, c, third))
	}
	if _, err := c.Compact(within(t, patience), write()); err != nil {
		t.Fatal(err)
	}
	if said := look(u, time.Minute); said != "" {
		t.Errorf("its owner has had it forget: %q", said)
	}
}
