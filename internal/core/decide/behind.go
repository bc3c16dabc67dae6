package decide

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
)

// Behind says why a node is too far behind even to try a switchover; empty if it is not. A node
// that applies gets the time of a catch-up. For one that does not, the rate is a guess, and the limit is lower.
func (w World) Behind(n cluster.NodeName) string {
	srv := w.fact(n).Server
	left, b := srv.Replica.Received.Ahead(srv.Executed), srv.Replica.Backlog
	takes, known := srv.ApplyTime(srv.Replica.Received)
	// A rate that was measured just after a lock is far too low, and the catch-up measures anyway.
	assumed := time.Duration(min(left/cluster.AssumedTransactionRate, 1e9)) * time.Second
	takes = min(takes, assumed)
	limit, key := w.Settings.CatchUpLimit(), "timing.catch_up"
	if !b.Current.IsProgressing() && (!known || b.TransactionRate == 0 && b.ByteRate == 0) {
		takes, limit, key = assumed, w.Settings.HandoffTimeout, "timing.handoff"
	}
	if takes <= limit {
		return ""
	}
	return fmt.Sprintf("%s has %d transactions still to apply, which takes it about %s, and a switchover waits for %s (%s): "+
		"wait until it has caught up (baton status), or name another node", n, left, takes.Round(time.Second), limit, key)
}

// cannotTakeOver says why the one who was asked for is passed over, and what to do.
func cannotTakeOver(wanted cluster.NodeName, c candidate.Choice) string {
	for _, p := range c.Rejected {
		if p.Node != wanted {
			continue
		}
		text := fmt.Sprintf("%s cannot take over: %s", wanted, p.Reason)
		if p.Detail != "" {
			text += " (" + p.Detail + ")"
		}
		return text + ". " + instead(p.Reason, wanted)
	}
	return passedOver(c)
}

// instead is what to do about a reason for which a node is passed over.
func instead(why cluster.Reason, n cluster.NodeName) string {
	const other = "name another node, or none (without --to)"
	switch why {
	case cluster.RejectedHeld:
		return fmt.Sprintf("See why with `baton status`, bring it back (`baton rejoin %s` has the ways), or %s", n, other)
	case cluster.RejectedDiverged:
		return fmt.Sprintf("Bring it back first (`baton lost` on it says what it alone has, `baton rejoin %s` the ways), or %s", n, other)
	case cluster.RejectedMaintenance:
		return fmt.Sprintf("End that first (baton maintenance %s off), or %s", n, other)
	case cluster.RejectedServerDown:
		return "Start it first, or " + other
	}
	return "Mend that first, or " + other
}

func names(nodes []cluster.Node) []cluster.NodeName {
	all := make([]cluster.NodeName, len(nodes))
	for i, n := range nodes {
		all[i] = n.Name
	}
	return all
}
