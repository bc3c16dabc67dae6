package dbhost

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

const (
	rehearsalInterval      = 30 * time.Second
	rehearsalRetryInterval = 5 * time.Second // applies while a login fails; dbtls.LoginBackoff limits the real attempts
	// RehearsalTimeout limits the logins of one rehearsal, which run concurrently.
	RehearsalTimeout = 3 * time.Second
)

// loginRehearsal opens the new connections that this node would need after a failover or switchover.
// The connections that are open already survive most changes of accounts, TLS and firewalls.
type loginRehearsal struct {
	opts     Options
	server   db.ConnectivityChecker
	channel  *replicationChannelManager
	accounts *accountWatcher

	mu        clock.Mutex // guards the fields below, and is held during a rehearsal
	failures  []cluster.LoginFailure
	hasFailed map[loginID]bool               // the logins that failed in the last rehearsal
	provenTLS map[loginID]cluster.ChannelTLS // the options with which each login last succeeded
}

type loginID struct {
	server cluster.NodeName
	user   string // empty for the connection to the agent
}

// rehearsedLogin is one login and its result.
type rehearsedLogin struct {
	loginID
	impact cluster.LoginImpact // the impact of a proven failure
	tls    cluster.ChannelTLS
	err    error
}

// RehearseLogins repeats the rehearsal now, and returns the failures that this node will publish.
func (h *Host) RehearseLogins(ctx context.Context) []cluster.LoginFailure {
	for _, n := range h.settings.DataNodes() {
		h.opts.LoginBackoff(n).RetryNow()
	}
	failures, _ := h.rehearsal.rehearse(ctx, true)
	return failures
}

// run rehearses periodically, and after a change that can affect the result.
func (r *loginRehearsal) run(ctx context.Context) {
	var rehearsed string
	var due cluster.Instant
	clock.RunEvery(ctx, time.Second, func() {
		inputs, now := r.describeInputs(), r.opts.Clock.Now()
		if inputs == rehearsed && now < due {
			return
		}
		rehearsed, due = inputs, now.Add(rehearsalInterval)
		if _, hasFailed := r.rehearse(ctx, false); hasFailed {
			due = now.Add(rehearsalRetryInterval)
		}
	})
}

// describeInputs returns a text that changes when the last rehearsal is outdated.
func (r *loginRehearsal) describeInputs() string {
	record, facts := r.opts.ClusterState()
	text := fmt.Sprintf("%p %d %s", r.opts.ActiveConfig(), record.Epoch, record.Phase)
	for _, n := range r.serversToRehearse(record, facts) {
		text += fmt.Sprint(n, facts[n].Server.Incarnation, facts[n].Server.Connection.Support, facts[n].Accounts)
	}
	return text
}

// serversToRehearse returns this node and the candidates that it would have to replicate from.
func (r *loginRehearsal) serversToRehearse(record cluster.Record, facts map[cluster.NodeName]cluster.Fact) (all []cluster.NodeName) {
	self, _ := r.channel.settings.Node(r.opts.Config.Node)
	isInService := func(n cluster.NodeName) bool {
		f := facts[n]
		return f.Server.IsReadable() && f.HoldReason == "" && record.MaintenanceOf(n) == nil && (n == record.Primary || f.Server.Replica.Source != "")
	}
	if !isInService(self.Name) || r.opts.Config.Mode == cluster.ModeObserve {
		return nil
	}
	for _, n := range r.opts.ActiveConfig().Settings.Nodes {
		isCandidate := n.Role == cluster.DataRole && !n.NeverPromote && n.Name != record.Primary && isInService(n.Name)
		isReported := slices.Contains(facts[self.Name].Links, n.Name) || r.opts.PeerLink() == nil // otherwise its fact may be outdated
		isSource := self.Follows == "" || self.Follows == n.Name
		if n.Name == self.Name || isCandidate && isReported && isSource && !facts[n.Name].BlocksReplicationTo(self.Name) {
			all = append(all, n.Name)
		}
	}
	return all
}

// rehearse tries the logins and publishes the failures. The result stays unchanged during a failover
// or switchover, in which Baton itself blocks connections.
func (r *loginRehearsal) rehearse(ctx context.Context, isRequested bool) (failures []cluster.LoginFailure, hasFailed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before, facts := r.opts.ClusterState()
	if before.Phase != cluster.PhaseSteady {
		return r.failures, false
	}
	var agentErrors map[cluster.NodeName]error
	var agents sync.WaitGroup
	agents.Go(func() { agentErrors = r.tryAgentConnections(ctx, facts[r.opts.Config.Node].Links) })
	logins := r.tryLogins(ctx, r.serversToRehearse(before, facts), before.Primary)
	agents.Wait()
	record, facts := r.opts.ClusterState()
	if ctx.Err() != nil || record.Epoch != before.Epoch {
		return r.failures, true
	}

	failedBefore, servers := r.hasFailed, r.serversToRehearse(record, facts)
	r.hasFailed = map[loginID]bool{}
	for _, l := range logins {
		if l.err == nil {
			r.provenTLS[l.loginID] = l.tls
			continue
		}
		r.hasFailed[l.loginID] = true
		f, isCertain := diagnoseLogin(r.opts.ActiveConfig().Config, record.Primary, *l, facts, r.provenTLS[l.loginID] == l.tls)
		isConfirmed := isCertain || failedBefore[l.loginID] || isRequested && f.Impact == cluster.LoginRequired
		if isConfirmed && slices.Contains(servers, l.server) && !slices.Contains(failures, f) {
			failures = append(failures, f)
		}
	}
	for _, n := range facts[r.opts.Config.Node].Links { // a node that has failed meanwhile is reported elsewhere
		if id := (loginID{server: n}); agentErrors[n] != nil {
			if r.hasFailed[id] = true; failedBefore[id] {
				failures = append(failures, describeBlockedAgentPort(r.opts.ActiveConfig().Config, n))
			}
		}
	}
	if grant := r.accounts.missingGrant(); grant != "" && len(servers) > 0 {
		failures = append(failures, cluster.LoginFailure{Server: r.opts.Config.Node, Impact: cluster.LoginUnproven, SQL: grant + ";", RepairOn: record.Primary,
			RepairNeedsPrimary: true, Detail: "the expiry of Baton's passwords is not checked, because the agent may not read the accounts"})
	}
	if published := failures; !slices.Equal(published, r.failures) {
		r.failures = published
		r.opts.Loop.UpdateNode(func(n *node.Node) { n.SetLoginFailures(published) })
	}
	return failures, len(r.hasFailed) > 0
}

func (r *loginRehearsal) tryLogins(ctx context.Context, servers []cluster.NodeName, primary cluster.NodeName) (all []*rehearsedLogin) {
	ctx, cancel := context.WithTimeout(ctx, RehearsalTimeout)
	defer cancel()
	// A dial can time out just before ctx does. Another attempt would replace its error with one that names no cause.
	deadline, _ := ctx.Deadline()
	hasTimeLeft := func() bool { return ctx.Err() == nil && time.Now().Before(deadline) }
	var running sync.WaitGroup
	own := r.opts.Config.ServerConfigOf(r.opts.Config.Node)
	for _, n := range servers {
		start := func(user string, impact cluster.LoginImpact, try func(*rehearsedLogin)) {
			l := &rehearsedLogin{loginID: loginID{n, user}, impact: impact}
			all = append(all, l)
			running.Go(func() {
				if try(l); l.err != nil && sqlbase.ErrorCode(l.err) == 0 && hasTimeLeft() { // one broken connection proves nothing
					try(l)
				}
			})
		}
		if n != r.opts.Config.Node {
			start(own.Replication.User, cluster.LoginRequired, func(l *rehearsedLogin) { l.tls, l.err = r.channel.rehearseSourceLogin(ctx, n) })
			continue
		}
		start(own.User, cluster.LoginRequired, func(l *rehearsedLogin) { l.err = r.server.CheckAgentLogin(ctx) })
		if n != primary {
			start(own.Writer.User, cluster.LoginTolerated, func(l *rehearsedLogin) { l.err = r.server.CheckWriterLogin(ctx) })
		}
	}
	running.Wait()
	return all
}

// tryAgentConnections opens a new connection to the agent of each node, as this agent would after a restart.
func (r *loginRehearsal) tryAgentConnections(ctx context.Context, nodes []cluster.NodeName) map[cluster.NodeName]error {
	link := r.opts.PeerLink()
	if link == nil || r.opts.Config.Mode == cluster.ModeObserve {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, RehearsalTimeout)
	defer cancel()
	return link.CheckNewConnections(ctx, nodes, nil)
}

// rehearseSourceLogin logs in to node n as the replication channel would. Like the channel, it falls
// back to weaker TLS options as far as that is permitted. It returns the options of the last attempt.
func (m *replicationChannelManager) rehearseSourceLogin(ctx context.Context, n cluster.NodeName) (cluster.ChannelTLS, error) {
	facts := m.nodeFacts()
	m.mu.Lock()
	source, minimum := m.desiredSource(n, facts), m.minimumTLS(facts)
	m.mu.Unlock()
	if facts[n].Server.Connection.Support == cluster.TLSNone && !minimum.Encrypted {
		source.TLS = cluster.ChannelTLS{}
	}
	err := m.server.CheckSourceLogin(ctx, source)
	if dbtls.IsError(err) && source.TLS.Verify && source.TLS != minimum.BaselineTLS {
		source.TLS = minimum.BaselineTLS
		source.TLS.Enabled = true
		err = m.server.CheckSourceLogin(ctx, source)
	}
	return source.TLS, err
}
