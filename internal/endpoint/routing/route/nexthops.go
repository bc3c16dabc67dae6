package route

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// All programs on a host share the ID space of nexthop objects. Each endpoint uses a block of IDs
// that is derived from its name. The blocks are far above the low IDs that the kernel and FRR
// allocate. If an ID is already in use, the endpoint tries the next ID.
const (
	idRangeStart = 0x4000_0000
	idBlockCount = 0x3f_ffff
	idBlockSize  = 256
)

// firstNexthopIDForOwner returns the first nexthop ID of an endpoint's block.
func firstNexthopIDForOwner(owner string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(owner))
	return idRangeStart + h.Sum32()%idBlockCount*idBlockSize
}

// nexthopHeader encodes a struct nhmsg.
func nexthopHeader(family, protocol uint8) []byte { return []byte{family, 0, protocol, 0, 0, 0, 0, 0} }

// listNexthops returns all nexthop objects of the host. It returns false if the kernel does not
// support them (before Linux 5.3).
func (t *routingTables) listNexthops() (map[uint32]nexthopObject, bool, error) {
	all, err := dumpNetlink(t, unix.RTM_GETNEXTHOP, nexthopHeader(unix.AF_UNSPEC, 0), func(data []byte) (nexthopObject, bool, error) {
		if len(data) < unix.SizeofNhmsg {
			return nexthopObject{}, false, nil
		}
		n, err := readNexthop(data)
		if err != nil {
			return nexthopObject{}, false, fmt.Errorf("read a nexthop object: %w", err)
		}
		return n, true, nil
	})
	if errors.Is(err, syscall.EOPNOTSUPP) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("list the nexthop objects: %w", err)
	}
	objects := map[uint32]nexthopObject{}
	for _, n := range all {
		objects[n.id] = n
	}
	return objects, true, nil
}

func readNexthop(data []byte) (nexthopObject, error) {
	n := nexthopObject{protocol: data[2]}
	attributes, err := netlink.NewAttributeDecoder(data[unix.SizeofNhmsg:])
	if err != nil {
		return nexthopObject{}, err
	}
	for attributes.Next() {
		switch attributes.Type() {
		case unix.NHA_ID:
			n.id = attributes.Uint32()
		case unix.NHA_OIF:
			n.ifIndex = int(attributes.Uint32())
		case unix.NHA_GATEWAY:
			n.gateway, _ = netip.AddrFromSlice(attributes.Bytes())
		case unix.NHA_GROUP:
			b := attributes.Bytes()
			for ; len(b) >= unix.SizeofNexthopGrp; b = b[unix.SizeofNexthopGrp:] {
				n.group = append(n.group, groupMember{binary.NativeEndian.Uint32(b), int(b[4]) + 1})
			}
		}
	}
	return n, attributes.Err()
}

// addGatewayNexthop creates a nexthop object for one hop. It fails with EEXIST if the ID is taken.
func (t *routingTables) addGatewayNexthop(id uint32, h hop) error {
	_, err := t.request(unix.RTM_NEWNEXTHOP, netlink.Create|netlink.Excl,
		nexthopHeader(familyOf(h.gateway), Protocol),
		uint32Attr(unix.NHA_ID, int(id)), netlink.Attribute{Type: unix.NHA_GATEWAY, Data: h.gateway.AsSlice()},
		uint32Attr(unix.NHA_OIF, h.ifIndex))
	return err
}

// putNexthopGroup creates a nexthop group. With the flag netlink.Replace, it changes the members of
// an existing group. The change is atomic for all routes that use the group.
func (t *routingTables) putNexthopGroup(id uint32, members []groupMember, how netlink.HeaderFlags) error {
	var group []byte
	for _, m := range members {
		group = binary.NativeEndian.AppendUint32(group, m.id)
		group = append(group, uint8(m.weight-1), 0, 0, 0)
	}
	_, err := t.request(unix.RTM_NEWNEXTHOP, netlink.Create|how, nexthopHeader(unix.AF_UNSPEC, Protocol),
		uint32Attr(unix.NHA_ID, int(id)), netlink.Attribute{Type: unix.NHA_GROUP, Data: group})
	return err
}

func (t *routingTables) removeNexthop(id uint32) error {
	_, err := t.request(unix.RTM_DELNEXTHOP, 0,
		nexthopHeader(unix.AF_UNSPEC, 0), uint32Attr(unix.NHA_ID, int(id)))
	if errors.Is(err, syscall.ENOENT) {
		return nil
	}
	return err
}

// resolveHops returns the next hops of a route. If the route uses a nexthop object, it takes the
// hops from that object, because the kernel may omit them from the route itself
// (net.ipv4.nexthop_compat_mode).
func resolveHops(p hostRoute, objects map[uint32]nexthopObject) []hop {
	n, ok := objects[p.nexthopID]
	switch {
	case p.nexthopID == 0 || !ok:
		return p.hops
	case len(n.group) == 0:
		return []hop{{n.gateway, n.ifIndex, 1}}
	}
	var hops []hop
	for _, m := range n.group {
		hops = append(hops, hop{objects[m.id].gateway, objects[m.id].ifIndex, m.weight})
	}
	return hops
}

// nexthopGroupManager tracks the nexthop groups during one route update: which exist, which must be
// kept and which IDs are free.
type nexthopGroupManager struct {
	tables    *routingTables
	firstID   uint32 // first ID in the endpoint's range of nexthop IDs
	nexthops  map[uint32]nexthopObject
	idsToKeep map[uint32]bool // IDs of the nexthop objects to keep
}

// isOwned reports whether this endpoint created the nexthop object.
func (g *nexthopGroupManager) isOwned(n nexthopObject) bool {
	return n.protocol == Protocol && n.id >= g.firstID && n.id < g.firstID+idBlockSize
}

// createWithFreeID creates a nexthop object by calling the given function with a free ID from the
// endpoint's ID range. It returns that ID.
func (g *nexthopGroupManager) createWithFreeID(create func(id uint32) error) (uint32, error) {
	for id := g.firstID; id < g.firstID+idBlockSize; id++ {
		if _, taken := g.nexthops[id]; taken {
			continue
		}
		err := create(id)
		switch {
		case errors.Is(err, syscall.EEXIST): // another program took the ID first
			continue
		case err != nil:
			return 0, err
		}
		return id, nil
	}
	return 0, fmt.Errorf("all %d nexthop IDs starting at %d are in use", idBlockSize, g.firstID)
}

// ensureGatewayNexthop returns the ID of the nexthop object for a hop, and creates the object if
// needed.
func (g *nexthopGroupManager) ensureGatewayNexthop(h hop) (uint32, error) {
	for id, n := range g.nexthops {
		if g.isOwned(n) && n.group == nil && n.gateway == h.gateway && n.ifIndex == h.ifIndex {
			g.idsToKeep[id] = true
			return id, nil
		}
	}
	id, err := g.createWithFreeID(func(id uint32) error { return g.tables.addGatewayNexthop(id, h) })
	if err != nil {
		return 0, err
	}
	g.nexthops[id] = nexthopObject{id: id, protocol: Protocol, hop: hop{gateway: h.gateway, ifIndex: h.ifIndex}}
	g.idsToKeep[id] = true
	return id, nil
}

// ensureGroup returns the ID of a nexthop group with the given members. existingRoutes are the
// routes that should use the group. If one of these routes already uses a group, that group gets
// the new members, so that all routes change atomically. Otherwise a new group is created.
func (g *nexthopGroupManager) ensureGroup(members []groupMember, existingRoutes []hostRoute) (uint32, error) {
	for _, p := range existingRoutes {
		n, ok := g.nexthops[p.nexthopID]
		if p.protocol != Protocol || !ok || !g.isOwned(n) || n.group == nil || g.idsToKeep[n.id] {
			continue
		}
		if !sameMembers(n.group, members) {
			if err := g.tables.putNexthopGroup(n.id, members, netlink.Replace); err != nil {
				return 0, err
			}
			n.group = members
			g.nexthops[n.id] = n
		}
		g.idsToKeep[n.id] = true
		return n.id, nil
	}

	id, err := g.createWithFreeID(func(id uint32) error { return g.tables.putNexthopGroup(id, members, netlink.Excl) })
	if err != nil {
		return 0, err
	}
	g.nexthops[id] = nexthopObject{id: id, protocol: Protocol, group: members}
	g.idsToKeep[id] = true
	return id, nil
}

// sameMembers reports whether two lists hold the same members, in whatever order.
func sameMembers(a, b []groupMember) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(m groupMember) bool { return !slices.Contains(b, m) })
}

// pruneNexthops removes the nexthop objects that are no longer needed. It considers the objects
// that this endpoint created, and Baton's objects that this endpoint's routes used. It keeps an
// object that another route or group still uses, because removing the object would also delete that
// route. It returns a message for each failed removal.
func (g *nexthopGroupManager) pruneNexthops(ownRouteIDs []uint32, otherRoutes []hostRoute) (failures []string) {
	busy := map[uint32]bool{}
	for _, p := range otherRoutes {
		busy[p.nexthopID] = true
	}
	var stale []nexthopObject
	for id, n := range g.nexthops {
		if !g.idsToKeep[id] && !busy[id] && (g.isOwned(n) || n.protocol == Protocol && slices.Contains(ownRouteIDs, id)) {
			stale = append(stale, n)
		}
	}

	going := map[uint32]bool{}
	for _, n := range stale {
		going[n.id] = n.group != nil
	}
	for id, n := range g.nexthops {
		for _, m := range n.group {
			busy[m.id] = busy[m.id] || !going[id]
		}
	}

	// Remove groups first, because they reference the other objects.
	slices.SortFunc(stale, func(a, b nexthopObject) int { return len(b.group) - len(a.group) })
	for _, n := range stale {
		if n.group == nil && busy[n.id] {
			continue
		}
		if err := g.tables.removeNexthop(n.id); err != nil {
			failures = append(failures, fmt.Sprintf("remove the nexthop object %d: %s", n.id, describeKernelError(err)))
		}
	}

	return failures
}
