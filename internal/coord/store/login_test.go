package store_test

import (
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/baton-db/baton/internal/coord/store"
)

// TestAStoreThatKnowsUsersIsLoggedInAt by name and password, again once the token is over.
func TestAStoreThatKnowsUsersIsLoggedInAt(t *testing.T) {
	all := servers(t)
	c := owner(t, all[0])
	for _, do := range []func() error{
		func() error { _, err := c.UserAdd(t.Context(), "root", "r00t"); return err },
		func() error { _, err := c.UserGrantRole(t.Context(), "root", "root"); return err },
		func() error { _, err := c.RoleAdd(t.Context(), "baton"); return err },
		func() error {
			_, err := c.RoleGrantPermission(t.Context(), "baton", "/baton/", clientv3.GetPrefixRangeEnd("/baton/"),
				clientv3.PermissionType(clientv3.PermReadWrite))
			return err
		},
		func() error { _, err := c.UserAdd(t.Context(), "baton", "s3cret"); return err },
		func() error { _, err := c.UserGrantRole(t.Context(), "baton", "baton"); return err },
		func() error { _, err := c.AuthEnable(t.Context()); return err },
	} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}
	as := func(user, password string) *store.Etcd {
		b, err := store.Dial(store.DialOptions{Endpoints: []string{all[0].Client, all[1].Client}, TLS: all[0].tls(t),
			Silence: patience, User: user, Password: password})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = b.Close() })
		return b
	}

	b := as("baton", "s3cret")
	s := store.New(b, "shop", store.Options{})
	rev, err := s.SwapRecord(within(t, patience), 0, nil, record(1))
	if err != nil {
		t.Fatal(err)
	}
	batches := s.Watch(t.Context(), 0)
	if first := <-batches; first.Err != nil || first.Snapshot == nil {
		t.Errorf("the watch begins with %+v", first)
	}
	if st, err := b.Status(within(t, patience)); err != nil || st.Members[0].Err != nil {
		t.Errorf("who may not ask how the members are: %+v, %v", st, err)
	}
	if _, err := store.NewUpkeep(b).Look(within(t, patience), time.Now()); err != nil {
		t.Errorf("nor who else uses it: %v", err)
	}

	// A change of what users may do ends all tokens.
	root := owner(t, all[0], func(c *clientv3.Config) { c.Username, c.Password = "root", "r00t" })
	if _, err := root.UserAdd(within(t, patience), "other", "x"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.SwapRecord(within(t, patience), rev, nil, record(2)); err != nil {
		t.Errorf("after tokens have ended: %v", err)
	}

	for user, password := range map[string]string{"baton": "wr0ng", "": ""} {
		_, err := store.New(as(user, password), "shop", store.Options{}).Snapshot(within(t, patience))
		if err == nil || strings.Contains(err.Error(), "wr0ng") {
			t.Errorf("as %q: %v", user, err)
		}
	}
}
