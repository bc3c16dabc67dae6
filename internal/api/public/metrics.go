package public

import (
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/monitor/reasons"
)

// A metric is one of those that a node tells Prometheus.
type metric struct {
	name   string
	kind   prometheus.ValueType
	help   string
	labels []string
}

// summary is a kind that the library has no value for: one metric of it is many numbers.
const summary = prometheus.UntypedValue

// catalogue is every metric of Baton's own; all have the label cluster, too. What is said of
// the cluster is what the node that is asked knows: ask all of them.
func catalogue() []metric {
	gauge, counter := prometheus.GaugeValue, prometheus.CounterValue
	return []metric{
		{"baton_build_info", gauge, "1; which build runs here, and as which node.", []string{"version", "node", "mode"}},
		{"baton_primary", gauge, "1 if this node is the primary and takes writes now, as /primary answers; 0 if not.", nil},
		{"baton_lease_remaining_seconds", gauge, "Remaining time of the lease that this node holds; 0 if it holds none.",
			nil},
		{"baton_lease_length_seconds", gauge, "Length of the lease (timing.lease).", nil},
		{"baton_lease_lowest_seconds", gauge, "The least that was left of the lease when it was renewed, in the last one to two minutes. Missing where none is held.",
			nil},
		{"baton_lease_late_renewals_total", counter,
			"Renewals by this agent that came later than half a lease after the one before.", nil},
		{"baton_loop_age_seconds", gauge, "Time since this agent last checked its host and the cluster.", nil},
		{"baton_replica_lag_seconds", gauge, "This server's lag, as /replica?lag= compares it: it also grows while the primary's agent is silent. Missing on the primary, and where it is not known.", nil},
		{"baton_cluster_epoch", gauge, "Number of the primary's term.", nil},
		{"baton_cluster_phase", gauge, "1 for the phase that the cluster is in, 0 for the others.", []string{"phase"}},
		{"baton_cluster_primary", gauge, "1; the label is the primary of the record. Missing while there is none.",
			[]string{"primary"}},
		{"baton_cluster_paused", gauge, "1 while automatic failover is paused.", nil},
		{"baton_cluster_acknowledging_replicas", gauge, "Replicas whose acknowledgement counts for commits.", nil},
		{"baton_cluster_nodes_online", gauge, "Nodes whose agent is online.", nil},
		{"baton_failover_readiness", gauge, "1 for the verdict on a failover after the loss of the primary's host, 0 for the others: state is ready, at-risk or not-possible.", []string{"state"}},
		{"baton_failover_readiness_reason", gauge, "1 for each reason why a failover is at risk or not possible (docs/reference/reasons.md).", []string{"reason"}},
		{"baton_failover_may_lose_writes", gauge, "1 if acknowledged writes could be lost with the primary's host.", nil},
		{"baton_failover_winner", gauge, "1; the label is the node that would take over. Missing if no failover is possible.", []string{"winner"}},
		{"baton_store_silent", gauge, "1 while no majority of the store answers this node.", nil},
		{"baton_store_members", gauge, "Members of the embedded store, as far as this node knows.", nil},
		{"baton_store_members_healthy", gauge, "Members of the store that answer.", nil},
		{"baton_last_switch_timestamp_seconds", gauge, "When the newest switch began, in Unix time.", []string{"kind"}},
		{"baton_last_switch_duration_seconds", gauge,
			"For how long nobody could write because of it; of a bootstrap, how long it took.", []string{"kind"}},
		{"baton_node_agent_age_seconds", gauge, "Time since this node last heard from that node's agent.", []string{"node"}},
		{"baton_node_server_up", gauge, "1 if the node's server answers its agent.", []string{"node"}},
		{"baton_node_server_read_only", gauge, "1 if the node's server is read-only.", []string{"node"}},
		{"baton_node_receiving", gauge, "1 if the node's server receives from its source.", []string{"node"}},
		{"baton_node_behind_transactions", gauge, "Transactions of the primary that the node's server has not applied. Missing where it is not known.",
			[]string{"node"}},
		{"baton_node_lag_seconds", gauge, "Age of the oldest of these transactions; a lower bound if it is older than every running agent. Missing where it is not known.",
			[]string{"node"}},
		{"baton_node_unreachable_observers", gauge, "Number of nodes that cannot reach the node's server.", []string{"node"}},
		{"baton_node_maintenance", gauge, "1 while the node is in maintenance.", []string{"node"}},
		{"baton_condition", gauge, "1 for each condition that a node has (docs/reference/reasons.md).",
			[]string{"node", "reason", "severity"}},
		{"baton_endpoint_settled", gauge, "1 if the endpoint points to the primary; host is the node that it belongs to, if every node has one.", []string{"endpoint", "kind", "host"}},
		{"baton_endpoint_repairs_total", counter, "How often somebody else has changed the endpoint during this primary's term, and Baton has corrected it.", []string{"endpoint", "kind", "host"}},
		{"baton_endpoint_call_seconds", summary, "Duration of this agent's calls of the endpoint since the agent started: call is set or observe; quantile is 0.5 (within 10 %) or 1, the longest.", []string{"endpoint", "kind", "call"}},
		{"baton_endpoint_calls_total", counter, "Number of these calls; result is ok or failed.",
			[]string{"endpoint", "kind", "call", "result"}},

		{"baton_endpoint_repaired", gauge, formerly("baton_endpoint_repairs_total"), []string{"endpoint", "kind", "host"}},
		{"baton_endpoint_calls_seconds_total", counter, formerly("baton_endpoint_call_seconds_sum"),
			[]string{"endpoint", "kind", "call"}},
	}
}

// formerly is the help of a name that a metric had before: dashboards that use it go on
// working.
func formerly(now string) string { return "Old name of " + now + "." }

// phases are those that a cluster can be in.
func phases() []cluster.Phase {
	return []cluster.Phase{cluster.PhaseSteady, cluster.PhaseHandoff, cluster.PhaseFencing,
		cluster.PhaseElecting, cluster.PhasePromoting}
}

// metricsHandler has a registry of its own: that of the process is full of the
// store's.
func metricsHandler(name string, source Source, now func() cluster.Instant, log *slog.Logger) http.Handler {
	c := &collector{source: source, now: now, known: map[string]known{}}
	for _, m := range catalogue() {
		c.known[m.name] = known{m.kind, prometheus.NewDesc(m.name, m.help, m.labels, nil)}
	}
	registry := prometheus.NewRegistry()
	ofCluster := prometheus.WrapRegistererWith(prometheus.Labels{"cluster": name}, registry)
	ofCluster.MustRegister(c, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn), DisableCompression: true,
		ErrorHandling: promhttp.ContinueOnError,
	})
}

type known struct {
	kind prometheus.ValueType
	desc *prometheus.Desc
}

// collector makes the metrics when they are asked for.
type collector struct {
	source Source
	now    func() cluster.Instant
	known  map[string]known
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, k := range c.known {
		out <- k.desc
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	say := func(name string, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(c.known[name].desc, c.known[name].kind, v, labels...)
	}
	c.ofThisNode(say)
	if s, ok := c.source.Snapshot(); ok {
		ofCluster(say, s)
		for _, of := range s.EndpointCalls {
			for call, d := range map[string]convergence.Distribution{"set": of.Set, "observe": of.Observe} {
				ofCalls(say, of, call, d)
				out <- prometheus.MustNewConstSummary(c.known["baton_endpoint_call_seconds"].desc, uint64(d.Count),
					seconds(d.Sum), quantiles(d), of.Endpoint, of.Kind, call)
			}
		}
		st := api.NewStatus(s)
		ofStatus(say, st)
		if st.Readiness != nil {
			ofReadiness(say, *st.Readiness)
		}
		for _, row := range st.Nodes {
			ofNode(say, st, row)
		}
	}
}

type say func(name string, v float64, labels ...string)

func bit(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func (c *collector) ofThisNode(say say) {
	h := handler{source: c.source, now: c.now}
	say("baton_primary", bit(h.primary().yes))
	lease := c.source.Serving()
	left := lease.Until.Sub(c.now())
	say("baton_lease_remaining_seconds", max(0, left.Seconds()))
	if lease.Lowest > 0 && left > 0 {
		say("baton_lease_lowest_seconds", lease.Lowest.Seconds())
	}
	say("baton_lease_late_renewals_total", float64(c.source.LateRenewals()))
	look := c.source.Look()
	if look == nil {
		return
	}
	say("baton_loop_age_seconds", c.now().Sub(look.At).Seconds())
	if look.NotPrimary != "" && look.AppliedAt != 0 {
		say("baton_replica_lag_seconds", look.lag(c.now()).Seconds())
	}
}

func ofCluster(say say, s api.Snapshot) {
	say("baton_build_info", 1, s.Build, string(s.Node), string(s.Mode))
	say("baton_lease_length_seconds", s.Settings.Lease.Seconds())
	say("baton_store_silent", bit(s.Store.Unreachable))
	if s.Store.Members > 0 {
		say("baton_store_members", float64(s.Store.Members))
		say("baton_store_members_healthy", float64(s.Store.Healthy))
	}
}

func ofCalls(say say, c convergence.EndpointLatency, call string, d convergence.Distribution) {
	say("baton_endpoint_calls_total", float64(d.Count-d.Failed), c.Endpoint, c.Kind, call, "ok")
	say("baton_endpoint_calls_total", float64(d.Failed), c.Endpoint, c.Kind, call, "failed")
	say("baton_endpoint_calls_seconds_total", seconds(d.Sum), c.Endpoint, c.Kind, call)
}

func seconds(micros int64) float64 { return float64(micros) / 1e6 }

// quantiles are none while there was no call.
func quantiles(d convergence.Distribution) map[float64]float64 {
	if d.Count == 0 {
		return nil
	}
	return map[float64]float64{0.5: seconds(d.Median), 1: seconds(d.Worst)}
}

func ofStatus(say say, st api.Status) {
	say("baton_cluster_epoch", float64(st.Epoch))
	for _, p := range phases() {
		say("baton_cluster_phase", bit(p == st.Phase), string(p))
	}
	if st.Primary != "" {
		say("baton_cluster_primary", 1, string(st.Primary))
	}
	say("baton_cluster_paused", bit(st.Paused != nil))
	say("baton_cluster_acknowledging_replicas", float64(len(st.Acks.Members)))
	say("baton_cluster_nodes_online", float64(st.Online))
	if last := st.LastSwitch; last != nil {
		say("baton_last_switch_duration_seconds", last.Took.D().Seconds(), string(last.Kind))
		if at, err := time.Parse(time.RFC3339, last.At); err == nil {
			say("baton_last_switch_timestamp_seconds", float64(at.Unix()), string(last.Kind))
		}
	}
	for _, l := range st.Endpoints {
		say("baton_endpoint_settled", bit(l.Settled), l.Endpoint, l.Kind, string(l.On))
		say("baton_endpoint_repairs_total", float64(l.RepairCount), l.Endpoint, l.Kind, string(l.On))
		say("baton_endpoint_repaired", float64(l.RepairCount), l.Endpoint, l.Kind, string(l.On))
	}
}

func ofReadiness(say say, r cluster.Readiness) {
	for _, state := range []cluster.ReadinessState{cluster.FailoverReady, cluster.FailoverAtRisk, cluster.FailoverNotPossible} {
		say("baton_failover_readiness", bit(state == r.State), string(state))
	}
	say("baton_failover_may_lose_writes", bit(r.MayLoseWrites))
	if r.Winner != "" {
		say("baton_failover_winner", 1, string(r.Winner))
	}
	seen := map[cluster.Reason]bool{} // several nodes may cause the same reason
	for _, why := range r.Reasons {
		if !seen[why.Reason] {
			seen[why.Reason] = true
			say("baton_failover_readiness_reason", 1, string(why.Reason))
		}
	}
}

func ofNode(say say, st api.Status, row api.NodeStatus) {
	node := string(row.Name)
	say("baton_node_maintenance", bit(slices.ContainsFunc(st.Maintenance,
		func(m cluster.Maintenance) bool { return m.Node == row.Name })), node)
	if row.AgentAgeMS != nil {
		say("baton_node_agent_age_seconds", float64(*row.AgentAgeMS)/1000, node)
	}
	for _, c := range row.Conditions {
		known, _ := reasons.Explain(c.Reason)
		say("baton_condition", 1, node, string(c.Reason), string(known.Severity))
	}
	if row.Role != cluster.DataRole {
		return
	}
	say("baton_node_server_up", bit(row.Server == cluster.ServerUp), node)
	say("baton_node_server_read_only", bit(row.ReadOnly), node)
	say("baton_node_receiving", bit(row.Receiving), node)
	say("baton_node_unreachable_observers", float64(len(row.Unreachable)), node)
	if row.Behind != nil {
		say("baton_node_behind_transactions", float64(*row.Behind), node)
	}
	if row.Lag != nil {
		say("baton_node_lag_seconds", row.Lag.D().Seconds(), node)
	}
}
