package route

// DisableGroups makes the endpoint behave as on a kernel without nexthop objects.
func (e *Endpoint) DisableGroups() { e.disableGroups = true }

// FirstIDForOwner returns the first nexthop ID of an owner's block.
func FirstIDForOwner(owner string) uint32 { return firstNexthopIDForOwner(owner) }

// SendUnknownRequest sends a netlink message type that the kernel does not know. This simulates a
// request for nexthop objects on a kernel before 5.3.
func SendUnknownRequest(namespace int) error {
	t, err := openRoutingTables(namespace)
	if err != nil {
		return err
	}
	defer t.conn.Close()
	_, err = dumpNetlink(t, 1<<10, nexthopHeader(0, 0), func([]byte) (struct{}, bool, error) { return struct{}{}, false, nil })
	return err
}
