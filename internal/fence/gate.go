// Package fence controls whether clients can reach the database server on this host.
//
// The gate is one nftables table per cluster. Clients reach the database port only while the gate
// is open, and the kernel closes it automatically when the lease expires. DestroyClientSockets
// resets the connections of a fenced server's clients. The package never decides whether the gate
// should be open, knows nothing about the database, and never runs a command.
//
// The safety invariant is that the gate is never open after the time passed to OpenUntil, no matter
// how or where this process stops. Two kernel timers enforce this: the timeout of a set element,
// and the absolute time in chain "until". See OpenUntil.
//
// A Gate works in the network namespace of the thread that opened it. The socket functions work in
// the namespace of the calling thread. That must be the server's namespace, because the gate
// filters only the traffic that arrives there.
package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

// Gate is the firewall gate of one cluster on this host. It is safe for concurrent use.
type Gate struct {
	cfg   GateConfig
	table string
	log   *slog.Logger

	mu      sync.Mutex
	nft     *nlconn.Conn // owns the table
	flags   uint32       // the table's flags
	desired desiredState
	// noConcat is true if the kernel does not support NFT_SET_CONCAT.
	noConcat bool

	// diag lists and destroys sockets in the same network namespace. It has its own lock, because a
	// lease renewal must not wait while thousands of connections are destroyed.
	diagMu sync.Mutex
	diag   *nlconn.Conn

	watcher  *rulesetWatcher
	tampered chan Tampering
	released sync.Once
}

// desiredState is the gate state that was last requested from the kernel.
type desiredState struct {
	mode    Mode // any mode except Missing
	until   cluster.Instant
	cut     []cluster.NodeName
	sources []netip.AddrPort
}

// Open takes ownership of the cluster's gate. If there is none, it installs one in the mode
// cfg.Initial, which is closed by default. An existing gate is adopted in its current state, with
// its timers running. If its structure is not the expected one, it is atomically replaced by a
// closed gate.
//
// Errors: ErrUnavailable, ErrOwnedByOther.
func Open(ctx context.Context, cfg GateConfig, log *slog.Logger) (*Gate, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("gate of cluster %q: %w", cfg.Cluster, err)
	}
	g := &Gate{
		cfg:      cfg,
		table:    TableName(cfg.Cluster),
		log:      log.With("table", TableName(cfg.Cluster)),
		flags:    nftTableOwner | nftTablePersist,
		desired:  desiredState{mode: cmp.Or(cfg.Initial, Closed), until: cfg.Until},
		tampered: make(chan Tampering, 16),
	}

	if cfg.noOwnerFlag {
		g.flags = 0
	}
	if err := g.dial(); err != nil {
		return nil, fmt.Errorf("gate %s: %w", g.table, wrapUnavailable("connect", err))
	}
	if err := g.adoptOrInstall(ctx); err != nil {
		g.Detach()
		return nil, fmt.Errorf("gate %s: %w", g.table, err)
	}
	g.watcher.start(g.repair, g.recheck)
	return g, nil
}

// dial opens all of the gate's sockets in the current network namespace, so that later calls can
// come from any thread. The watcher subscribes before anything is installed, so that it misses no
// later change.
func (g *Gate) dial() (err error) {
	if g.nft, err = nlconn.Dial(unix.NETLINK_NETFILTER); err != nil {
		return err
	}
	if g.diag, err = nlconn.Dial(unix.NETLINK_SOCK_DIAG); err != nil {
		g.nft.Close()
		return err
	}
	if g.watcher, err = newRulesetWatcher(g.table, g.nft.Port, g.log); err != nil {
		g.diag.Close()
		g.nft.Close()
		return err
	}
	return nil
}

func (g *Gate) adoptOrInstall(ctx context.Context) error {
	info, err := findTable(ctx, g.nft, g.table)
	switch {
	case err != nil:
		return g.classifyError(ctx, "look up the table", err)
	case info.present && info.owner != 0:
		return fmt.Errorf("%w (netlink port %d, usually its process ID)", ErrOwnedByOther, info.owner)
	case info.present:
		g.desired.mode, g.desired.until = Closed, 0
		if err = g.adopt(ctx, info); err == nil {
			return nil
		}
		g.log.WarnContext(ctx, "failed to adopt the existing gate; replacing it with a closed one", "err", err)
	}
	return g.classifyError(ctx, "install", g.install(ctx, info.present))
}

// install creates the whole table in the desired state, in one transaction.
func (g *Gate) install(ctx context.Context, replace bool) error {
	return g.withFallbacks(func() error { return g.buildTable(replace).commit(ctx, g.nft) })
}

// withFallbacks sends a transaction, and retries it without the optional features that the kernel
// rejects.
func (g *Gate) withFallbacks(send func() error) error {
	err := send()
	if g.flags != 0 && isUnsupported(err) {
		// Before Linux 6.9, a table with an owner is deleted when the owner exits. The gate must
		// outlive the agent, so create it without an owner.
		g.flags = 0
		err = send()
	}
	if !g.noConcat && isUnsupported(err) {
		// The sets work without the flag. It is still sent where the kernel supports it, because an
		// agent can adopt a set only with the flags that it was created with.
		g.noConcat = true
		err = send()
		g.noConcat = err == nil
	}
	return err
}

func isUnsupported(err error) bool {
	return errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINVAL)
}

func (g *Gate) buildTable(replace bool) *batch {
	b := newBatch(g.table)
	if replace {
		b.deleteTable()
	}
	b.addTable(g.flags, "made and watched by baton")
	g.addStaticRules(b)
	g.addMode(b)
	for _, f := range ipFamilies() {
		b.addElements(setCut+f.familySuffix, f.addrElements(g.cfg.peerAddrs(g.desired.cut)))
		b.addElements(setSources+f.familySuffix, f.sourceElements(g.desired.sources))
	}
	return b
}

// addStaticRules adds the chains, sets and rules that depend only on the configuration.
func (g *Gate) addStaticRules(b *batch) {
	for _, c := range gateChains() {
		b.addChain(c)
	}
	for i, s := range gateSets() {
		if g.noConcat {
			s.flags &^= nftSetConcat
		}
		b.addSet(s, uint32(i+1))
	}
	b.addElements(setPorts, toSetElements(g.cfg.Ports, portKey))
	for _, f := range ipFamilies() {
		b.addElements(setOwn+f.familySuffix, f.addrElements(g.cfg.OwnAddrs))
		b.addElements(setNodes+f.familySuffix, f.addrElements(g.cfg.peerAddrs(g.cfg.peerNames())))
	}
	setDelayedAddrs(b, nil, 0) // clear the delay of a previous agent, because only it knew the waiting clients
	for _, r := range gateRules() {
		b.addRule(r)
	}
}

// adopt takes ownership of an existing table. It rewrites the rules and addresses in one
// transaction, and keeps the current lease, the cut nodes and the blocked sources. It fails if a
// chain or set has an unexpected definition, or if the gate protects other ports.
func (g *Gate) adopt(ctx context.Context, info tableInfo) error {
	seen, err := g.observe(ctx)
	if err != nil {
		return err
	}
	if !slices.Equal(seen.ports, sortedPorts(g.cfg.Ports)) {
		return fmt.Errorf("the existing gate protects the ports %v, not %v", seen.ports, sortedPorts(g.cfg.Ports))
	}
	if info.flags&nftTablePersist == 0 {
		g.flags = 0 // the flags cannot change after the table is created
	}
	err = g.withFallbacks(func() error {
		b := newBatch(g.table)
		b.addTable(g.flags, "")
		b.flushRules("")
		for _, name := range staticSets() {
			b.flushSet(name)
		}
		g.addStaticRules(b)
		for _, r := range untilRules(seen.until, seen.end) {
			b.addRule(r)
		}
		return b.commit(ctx, g.nft)
	})
	if err != nil {
		return err
	}
	g.desired = seen.toDesiredState(g.cfg.Scope)
	g.log.InfoContext(ctx, "adopted the existing gate", "mode", g.desired.mode)
	return nil
}

func staticSets() []string {
	names := []string{setPorts}
	for _, f := range ipFamilies() {
		names = append(names, setOwn+f.familySuffix, setNodes+f.familySuffix)
	}
	return names
}

func sortedPorts(ports []uint16) []uint16 { return slices.Sorted(slices.Values(ports)) }

// Detach releases the gate and leaves it in its current state, with its timers running. It is for
// an agent that is about to restart. The Gate cannot be used afterwards.
func (g *Gate) Detach() { g.release(func() {}) }

// release stops the watcher, calls final for the last kernel operation, and closes the sockets.
func (g *Gate) release(final func()) {
	g.released.Do(func() {
		g.watcher.stop()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.diagMu.Lock()
		defer g.diagMu.Unlock()
		final()
		g.diag.Close()
		g.nft.Close()
		close(g.tampered)
	})
}

// Remove deletes and releases the gate, which opens the database port to all clients. It is for a
// clean shutdown, when the server is read-only.
func (g *Gate) Remove(ctx context.Context) (err error) {
	b := newBatch(g.table)
	b.deleteTable()
	g.release(func() { err = b.commit(ctx, g.nft) })
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("remove gate %s: %w", g.table, err)
	}
	return nil
}

// GateExists reports whether this host has a gate for the cluster, regardless of which process
// created it.
func GateExists(ctx context.Context, clusterName string) (bool, error) {
	nft, err := nlconn.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return false, fmt.Errorf("look up the gate %s: %w (%w)", TableName(clusterName), ErrUnavailable, err)
	}
	defer nft.Close()
	info, err := findTable(ctx, nft, TableName(clusterName))
	if err != nil {
		return false, fmt.Errorf("look up the gate %s: %w (%w)", TableName(clusterName), ErrUnavailable, err)
	}
	return info.present, nil
}
