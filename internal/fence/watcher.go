package fence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// ExternalFirewallChange describes a change to the firewall gate by another process.
type ExternalFirewallChange struct {
	At        cluster.Instant // when the change was detected
	By        string          // name and PID of the process, as far as the kernel reports them
	RepairErr error           // nil if the gate was restored
}

// ExternalChanges returns a channel that reports every change that another process makes to the
// firewall gate. Each report is sent after Baton has tried to repair the gate. A slow reader loses
// reports, but repairs still happen. Detach and Remove close the channel.
//
// If the kernel supports the table owner flag (Linux 6.9), no other process can change the gate,
// not even by flushing the ruleset, so nothing is reported.
func (g *Gate) ExternalChanges() <-chan ExternalFirewallChange { return g.tamperingReports }

// repair restores the desired state of the firewall gate. The lease keeps its original expiry time.
func (g *Gate) repair(changedBy string) {
	g.mu.Lock()
	err := g.reinstallTable(context.Background())
	g.mu.Unlock()
	t := ExternalFirewallChange{At: clock.Now(), By: changedBy, RepairErr: err}
	if err != nil {
		t.RepairErr = fmt.Errorf("repair firewall gate %s: %w", g.table, err)
	}
	g.log.Warn("the firewall gate was changed by another process", "by", changedBy, "repaired", err == nil, "err", err)
	select {
	case g.tamperingReports <- t:
	default: // drop the report if the channel is full; the change is already logged
	}
}

// recheckAndRepairRules reads the firewall gate from the kernel after notifications were lost, and repairs it if
// it differs from the desired state.
func (g *Gate) recheckAndRepairRules() {
	g.mu.Lock()
	seen, err := g.observe(context.Background())
	asWanted := err == nil && seen.matchesDesired(g.desired, g.cfg.TrafficScope)
	g.mu.Unlock()
	if !asWanted {
		g.repair("unknown: notifications were lost")
	}
}

// rulesetWatcher receives the kernel's notifications about nftables changes.
type rulesetWatcher struct {
	table           string
	gateNetlinkPort uint32 // the gate's own netlink port; changes from this port are ignored
	conn            *netlink.Conn
	log             *slog.Logger
	stopping        chan struct{} // closed before conn is closed
	done            sync.WaitGroup
}

func newRulesetWatcher(table string, gateNetlinkPort uint32, log *slog.Logger) (*rulesetWatcher, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, fmt.Errorf("subscribe to nftables changes: %w", err)
	}
	if err := conn.JoinGroup(unix.NFNLGRP_NFTABLES); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("subscribe to nftables changes: %w", err)
	}
	// Enlarge the socket buffer, because a host with many nftables rules sends many notifications.
	// If some are lost anyway, the firewall gate is just read again.
	_ = conn.SetReadBuffer(1 << 20)
	return &rulesetWatcher{table: table, gateNetlinkPort: gateNetlinkPort, conn: conn, log: log, stopping: make(chan struct{})}, nil
}

// start watches for nftables changes until stop is called. It calls changed whenever another
// process commits a transaction that affects the firewall gate's table. It calls missed when
// notifications were lost.
func (s *rulesetWatcher) start(changed func(by string), missed func()) {
	s.done.Go(func() {
		touched := false
		for {
			msgs, err := s.conn.Receive()
			select {
			case <-s.stopping:
				return
			default:
			}

			switch {
			case errors.Is(err, unix.ENOBUFS):
				missed()
				continue
			case err != nil:
				s.log.Error("failed to receive nftables notifications; external changes to the gate are no longer detected", "err", err)
				return
			}

			for _, m := range msgs {
				if by, ended := s.handleNotification(m, &touched); ended {
					changed(by)
				}
			}
		}
	})
}

// handleNotification processes one nftables notification. ended is true if the notification is the
// last one of another process's transaction, and that transaction affected the firewall gate's
// table.
func (s *rulesetWatcher) handleNotification(m netlink.Message, touched *bool) (by string, ended bool) {
	if m.Header.PID == s.gateNetlinkPort || m.Header.Type>>8 != unix.NFNL_SUBSYS_NFTABLES {
		return "", false
	}
	// NEWGEN is the last message of a transaction and identifies the process that committed it.
	if m.Header.Type&0xff != unix.NFT_MSG_NEWGEN {
		*touched = *touched || s.affectsTable(m)
		return "", false
	}
	ended, *touched = *touched, false
	return describeCommittingProcess(m), ended
}

func (s *rulesetWatcher) stop() {
	close(s.stopping)
	_ = s.conn.Close()
	s.done.Wait()
}

// affectsTable reports whether a notification is about the firewall gate's table. In every message
// type except NEWGEN, attribute 1 is the table name.
func (s *rulesetWatcher) affectsTable(m netlink.Message) bool {
	if len(m.Data) < 4 || m.Data[0] != unix.NFPROTO_INET {
		return false
	}
	ad, err := netlink.NewAttributeDecoder(m.Data[4:])
	if err != nil {
		return false
	}
	for ad.Next() {
		if ad.Type() == unix.NFTA_TABLE_NAME {
			return ad.String() == s.table
		}
	}
	return false
}

// describeCommittingProcess returns the name and PID of the process that committed a transaction.
func describeCommittingProcess(newGen netlink.Message) string {
	if len(newGen.Data) < 4 {
		return "unknown"
	}
	ad, err := netlink.NewAttributeDecoder(newGen.Data[4:])
	if err != nil {
		return "unknown"
	}
	ad.ByteOrder = binary.BigEndian
	name, pid := "unknown", uint32(0)
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_GEN_PROC_NAME:
			name = ad.String()
		case unix.NFTA_GEN_PROC_PID:
			pid = ad.Uint32()
		}
	}
	return fmt.Sprintf("%s (process %d)", name, pid)
}
