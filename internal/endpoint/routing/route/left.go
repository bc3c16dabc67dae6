package route

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// Left are the routes and nexthop objects of Baton's on this host, whichever endpoint of
// which cluster made them. It has to be closed.
type Left struct {
	Routes   []LeftRoute
	Nexthops []uint32

	tables *tables
}

// LeftRoute is one route.
type LeftRoute struct{ path path }

func (r LeftRoute) String() string {
	said := fmt.Sprintf("%s metric %d", r.path.to, r.path.metric)
	if r.path.table != unix.RT_TABLE_MAIN {
		said += fmt.Sprintf(" table %d", r.path.table)
	}
	return said
}

// LeftBehind lists them: for a host on which no agent runs. An object that somebody else's
// route or group goes by is none of them: the kernel would remove that, too.
func LeftBehind() (*Left, error) {
	t, err := openTables(0)
	if err != nil {
		return nil, err
	}
	l := &Left{tables: t}
	if err := l.look(); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

func (l *Left) look() error {
	objects, _, err := l.tables.nexthops()
	if err != nil {
		return err
	}

	busy := map[uint32]bool{} // by what is not ours
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		paths, err := l.tables.everyPath(family)
		if errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EOPNOTSUPP) {
			continue // a host without IPv6
		}
		if err != nil {
			return err
		}
		for _, p := range paths {
			if p.protocol == Protocol {
				l.Routes = append(l.Routes, LeftRoute{p})
			} else {
				busy[p.object] = true
			}
		}
	}
	for id, n := range objects {
		for _, m := range n.group {
			busy[m.id] = busy[m.id] || n.protocol != Protocol || busy[id]
		}
	}

	for id, n := range objects {
		if n.protocol == Protocol && !busy[id] {
			l.Nexthops = append(l.Nexthops, id)
		}
	}
	// Groups first: they go by the others.
	slices.SortFunc(l.Nexthops, func(a, b uint32) int {
		if groups := len(objects[b].group) - len(objects[a].group); groups != 0 {
			return groups
		}
		return int(a) - int(b)
	})
	return nil
}

// everyPath returns the routes of all tables that are Baton's, and those of others that go
// by a nexthop object.
func (t *tables) everyPath(family uint8) ([]path, error) {
	all, err := dump(t, unix.RTM_GETROUTE, routeHeader(family, 0, unix.RT_TABLE_UNSPEC, 0, 0, 0),
		func(data []byte) (path, bool, error) {
			if len(data) < unix.SizeofRtMsg || data[0] != family || data[5] != Protocol && objectOf(data) == 0 {
				return path{}, false, nil
			}
			p, err := readPath(data)
			return p, true, err
		})
	if err != nil {
		return nil, fmt.Errorf("list the routes: %w", err)
	}
	return all, nil
}

// RemoveRoute takes one of the routes away, RemoveNexthop one of the objects. What is gone
// meanwhile is no error.
func (l *Left) RemoveRoute(r LeftRoute) error {
	if err := l.tables.removePath(r.path); err != nil {
		return fmt.Errorf("remove the route %s: %w", r, err)
	}
	return nil
}

// RemoveNexthop removes an object.
func (l *Left) RemoveNexthop(id uint32) error {
	if err := l.tables.removeNexthop(id); err != nil {
		return fmt.Errorf("remove the nexthop object %d: %w", id, err)
	}
	return nil
}

// Close gives the socket back.
func (l *Left) Close() { l.tables.conn.Close() }
