package route

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// InstalledObjects lists the routes and nexthop objects that Baton created on this host, for any
// endpoint of any cluster, so that they can be removed. The caller must call Close.
type InstalledObjects struct {
	Routes   []InstalledRoute
	Nexthops []uint32

	tables *routingTables
}

// InstalledRoute is one route that Baton has installed on this host.
type InstalledRoute struct{ route hostRoute }

func (r InstalledRoute) String() string {
	text := fmt.Sprintf("%s metric %d", r.route.dest, r.route.metric)
	if r.route.table != unix.RT_TABLE_MAIN {
		text += fmt.Sprintf(" table %d", r.route.table)
	}
	return text
}

// FindInstalledObjects lists Baton's routes and nexthop objects of all clusters on this host. It
// omits a nexthop object that another program's route or group uses, because removing the object
// would also delete that route or group.
func FindInstalledObjects() (*InstalledObjects, error) {
	t, err := openRoutingTables(0)
	if err != nil {
		return nil, err
	}
	l := &InstalledObjects{tables: t}
	if err := l.readFromKernel(); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

func (l *InstalledObjects) readFromKernel() error {
	objects, _, err := l.tables.listNexthops()
	if err != nil {
		return err
	}

	inUse := map[uint32]bool{} // nexthop objects that other programs' routes or groups use
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		paths, err := l.tables.listBatonAndNexthopRoutes(family)
		if errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EOPNOTSUPP) {
			continue // this host has no IPv6 support
		}
		if err != nil {
			return err
		}
		for _, p := range paths {
			if p.protocol == Protocol {
				l.Routes = append(l.Routes, InstalledRoute{p})
			} else {
				inUse[p.nexthopID] = true
			}
		}
	}
	for id, n := range objects {
		for _, m := range n.group {
			inUse[m.id] = inUse[m.id] || n.protocol != Protocol || inUse[id]
		}
	}

	for id, n := range objects {
		if n.protocol == Protocol && !inUse[id] {
			l.Nexthops = append(l.Nexthops, id)
		}
	}
	// Remove groups first, because they reference the other objects.
	slices.SortFunc(l.Nexthops, func(a, b uint32) int {
		if groups := len(objects[b].group) - len(objects[a].group); groups != 0 {
			return groups
		}
		return int(a) - int(b)
	})
	return nil
}

// FilterByEndpoints keeps only the listed routes and nexthop objects that belong to one of the
// given endpoints. It changes nothing in the kernel.
func (l *InstalledObjects) FilterByEndpoints(endpoints []Options) {
	l.Routes = slices.DeleteFunc(l.Routes, func(r InstalledRoute) bool {
		return !slices.ContainsFunc(endpoints, func(o Options) bool { return slices.Contains(o.Addresses, r.route.dest) })
	})
	l.Nexthops = slices.DeleteFunc(l.Nexthops, func(id uint32) bool {
		return !slices.ContainsFunc(endpoints, func(o Options) bool {
			first := firstNexthopIDForOwner(o.Owner)
			return first <= id && id < first+idBlockSize
		})
	})
}

// listBatonAndNexthopRoutes returns Baton's routes from all tables, and all other routes that use a
// nexthop object.
func (t *routingTables) listBatonAndNexthopRoutes(family uint8) ([]hostRoute, error) {
	all, err := dumpNetlink(t, unix.RTM_GETROUTE, routeHeader(family, 0, unix.RT_TABLE_UNSPEC, 0, 0, 0),
		func(data []byte) (hostRoute, bool, error) {
			if len(data) < unix.SizeofRtMsg || data[0] != family || data[5] != Protocol && nexthopIDOf(data) == 0 {
				return hostRoute{}, false, nil
			}
			p, err := readRoute(data)
			return p, true, err
		})
	if err != nil {
		return nil, fmt.Errorf("list the routes: %w", err)
	}
	return all, nil
}

// RemoveRoute removes one route. It succeeds if the route no longer exists.
func (l *InstalledObjects) RemoveRoute(r InstalledRoute) error {
	if err := l.tables.removeRoute(r.route); err != nil {
		return fmt.Errorf("remove the route %s: %w", r, err)
	}
	return nil
}

// RemoveNexthop removes one nexthop object. It succeeds if the object no longer exists.
func (l *InstalledObjects) RemoveNexthop(id uint32) error {
	if err := l.tables.removeNexthop(id); err != nil {
		return fmt.Errorf("remove the nexthop object %d: %w", id, err)
	}
	return nil
}

// Close closes the netlink socket.
func (l *InstalledObjects) Close() { l.tables.conn.Close() }
