package importer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// instanceFollowsPrimary reports whether the VIPs of a keepalived instance follow the primary role.
func (d *configDraft) instanceFollowsPrimary(name string) bool {
	return len(d.instances) == 0 && !slices.Contains(d.readerInstances, name) || slices.Contains(d.instances, name)
}

// checkInstanceSelection returns an error if the operator selected a VRRP instance that does not
// exist. If keepalived may move the instances independently, it asks the operator to select
// instances. The reason is that Baton moves all VIPs of the "addresses" list together.
func (d *configDraft) checkInstanceSelection(hosts []*keepalivedHost) error {
	movesWith := map[string]string{} // maps each instance to its sync group, or to its own name
	for _, h := range hosts {
		for _, instance := range h.statementsWithKeyword("vrrp_instance") {
			name := instance.arguments()
			movesWith[name] = cmp.Or(h.syncGroupOf(name), movesWith[name], name)
		}
	}
	names := slices.Sorted(maps.Keys(movesWith))
	for i, name := range slices.Concat(d.instances, d.readerInstances) {
		flag := "--vrrp-instance"
		if i >= len(d.instances) {
			flag = "--reader-instance"
			if slices.Contains(d.instances, name) {
				return fmt.Errorf("%s %s: --vrrp-instance also names this instance; pass it to only one of them", flag, name)
			}
		}
		if !slices.Contains(names, name) {
			return fmt.Errorf("%s %s: no file has this instance; the instances are: %s", flag, name, strings.Join(names, ", "))
		}
	}
	switch all := strings.Join(names, ", "); {
	case len(d.instances) > 0 || len(slices.Compact(slices.Sorted(maps.Values(movesWith)))) < 2:
	case d.service != nil:
		d.requireOperatorDecision("addresses", fmt.Sprintf("keepalived moves the instances %s independently, but all VIPs of a cluster move together", all),
			fmt.Sprintf("to move them together, pass --vrrp-instance %s. To keep them apart, import each one as its own cluster, "+
				"such as --vrrp-instance %s, and see docs/scale/multiple-clusters.md", strings.Join(names, ","), names[0]))
	case slices.ContainsFunc(hosts, func(h *keepalivedHost) bool { return d.hasConflictingPriorities(h, hosts) }):
		d.isWriterInstanceUnknown = true
		d.requireOperatorDecision("addresses", fmt.Sprintf("the instances %s prefer different hosts, so not all of their VIPs may belong on the primary", all),
			"name the instances of the writers with --vrrp-instance, and those of the readers with --reader-instance")
	}
	return nil
}

// hasConflictingPriorities reports whether host h has two independent VRRP instances whose
// priorities rank h differently among the hosts.
func (d *configDraft) hasConflictingPriorities(h *keepalivedHost, hosts []*keepalivedHost) bool {
	ranks := map[string]string{} // keyed by sync group, or by instance if it is in no group
	for _, instance := range d.instancesFollowingPrimary(h) {
		unit := cmp.Or(h.syncGroupOf(instance.arguments()), instance.arguments())
		ranks[unit] = cmp.Or(ranks[unit], priorityRankKey(h, instance, hosts))
	}
	return len(slices.Compact(slices.Sorted(maps.Values(ranks)))) > 1
}

// priorityRankKey returns a key that describes how a VRRP instance ranks host h among the hosts. Two
// instances have the same key if they give h the same rank. If the other hosts' files are known,
// the key compares h's priority with theirs.
func priorityRankKey(h *keepalivedHost, instance keepalivedStatement, hosts []*keepalivedHost) string {
	var comparisons []int
	for _, other := range hosts {
		for _, peer := range other.statementsWithKeyword("vrrp_instance") {
			if other != h && virtualRouterKey(peer) == virtualRouterKey(instance) {
				comparisons = append(comparisons, cmp.Compare(priorityOf(instance), priorityOf(peer)))
			}
		}
	}
	if len(comparisons) > 0 {
		return fmt.Sprint(comparisons)
	}
	return fmt.Sprint(priorityOf(instance), strings.EqualFold(instance.childArguments("state"), "MASTER"))
}

// virtualRouterKey returns a key that identifies the same VRRP instance or sync group on all hosts.
// It prefers virtual_router_id to the name, because the hosts may use different names for an
// instance.
func virtualRouterKey(block keepalivedStatement) string {
	return cmp.Or(block.childArguments("virtual_router_id"), block.arguments())
}

// priorityOf returns the priority of an instance, or 0 if it is not a number.
func priorityOf(instance keepalivedStatement) int {
	priority, _ := strconv.Atoi(cmp.Or(instance.childArguments("priority"), defaultVRRPPriority))
	return priority
}
