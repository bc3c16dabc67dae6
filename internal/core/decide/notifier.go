package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// NotificationSender returns the node that sends the cluster's notifications, which is normally the
// lease holder. Without a live lease holder, it is the first node by name that has reported
// recently, or "" if there is none. Two nodes may briefly get different results, which affects only
// notifications.
func NotificationSender(w World, now cluster.Instant) cluster.NodeName {
	if h := w.Lease.Holder; h != "" && !w.Lease.Expired(now, w.Settings) && HasReportedRecently(w, h, now) {
		return h
	}
	heard := slices.DeleteFunc(namesOfNodes(w.Settings.Nodes), func(n cluster.NodeName) bool { return !HasReportedRecently(w, n, now) })
	if len(heard) == 0 {
		return ""
	}
	return slices.Min(heard)
}

// HasReportedRecently reports whether the agent of n has reported recently.
func HasReportedRecently(w World, n cluster.NodeName, now cluster.Instant) bool {
	return w.isFactFresh(n, now, w.maxFactAge())
}
