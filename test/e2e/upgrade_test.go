package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/released"
)

// TestFromTheFirstVersionAndBack: node by node, under load, with the files as they were. The lease
// goes to the nodes and back to the store, and the role stays where it is.
func TestFromTheFirstVersionAndBack(t *testing.T) {
	needLab(t, "")
	first := filepath.Join(released.Build(t), "baton") // before others run beside it
	t.Parallel()

	for name, o := range map[string]lab.Options{
		"embedded":             {},
		"external":             {Store: lab.StoreExternal},
		"external without tls": {Store: lab.StoreExternal, Without: []string{"tls"}},
	} {
		t.Run(name, func(t *testing.T) {
			if o.Store == lab.StoreExternal {
				needEtcd(t)
			}
			if name == "external" {
				rare(t)
			}
			o.Agent, o.Without = filepath.Join(t.TempDir(), "baton"), append(o.Without, "drills")
			install(t, first, o.Agent)
			thereAndBack(t, up(t, o), first)
		})
	}
}

func thereAndBack(t *testing.T, l *lab.Lab, first string) {
	primary := primaryOf(t, l)
	others := replicas(l, primary)
	restart := func(nodes ...string) {
		for _, n := range nodes {
			baton(t, l, n, "restart")
			if err := l.WaitSteady(inTime(t)); err != nil {
				t.Fatalf("after the restart of %s: %v", n, err)
			}
		}
	}
	c, err := l.Load.Start(inTime(t), load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()

	install(t, rig.binary, l.Agent)
	restart(others[0], primary, others[1])
	keptBy(t, l, len(l.Nodes()))

	install(t, first, l.Agent)
	restart(others[0])
	keptBy(t, l, 0)
	restart(others[1], primary)

	v, err := l.Load.Judge(inTime(t), c.Stop(), lab.WholeRun(), lab.ShortestTerm)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	stayed(t, primary, v)
	if len(v.Connects.Failed) != 0 {
		t.Errorf("clients noticed: connects failed %v", v.Connects.Failed)
	}
	t.Logf("%d writes; longest time without an acknowledgement: %.0f ms", v.Acknowledged, v.OutageMS)
}

// install puts a program where agents find the one that replaces them.
func install(t *testing.T, program, at string) {
	t.Helper()
	if err := errors.Join(os.Symlink(program, at+".new"), os.Rename(at+".new", at)); err != nil {
		t.Fatal(err)
	}
}

// keptBy waits until so many nodes keep the lease; 0: the store does.
func keptBy(t *testing.T, l *lab.Lab, voters int) {
	t.Helper()
	err := waitStatus(inTime(t), l, fmt.Sprintf("%d nodes keep the lease", voters), l.Nodes(), func(st api.Status) error {
		if len(st.Lease.Voters) != voters {
			return fmt.Errorf("%v do", st.Lease.Voters)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
