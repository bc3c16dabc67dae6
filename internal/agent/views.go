package agent

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/monitor/probe"
	"github.com/baton-db/baton/internal/platform/clock"
)

// watcher looks at one other data node, layer by layer, each at its own pace:
// quicker after a failure. What it concludes goes to the loop.
type watcher struct {
	node   cluster.NodeName
	prober *probe.Prober
	limits detect.Limits
	away   func(detect.ProbeKind) time.Duration // deadline of one probe
	report func(cluster.NodeName, detect.ProbeKind, cluster.HealthResult)
	// reads is told how the user's own statement fails, or that it does not.
	reads    func(of cluster.NodeName, wrong string)
	answered *lastAnswers
	answers  atomic.Bool // the server answered the last probe
	// refused is told why a server that answers turns the account of probes away;
	// nothing if it lets it in.
	refused func(why string)
	// blocked reports whether the server blocks this host.
	blocked func(bool)
	log     *slog.Logger
}

// newWatchers returns a watcher for every other data node.
func newWatchers(a *Agent, c *config.Config) ([]*watcher, error) {
	passwords, findings := c.Passwords()
	if err := findings.Err(); err != nil {
		return nil, err
	}
	t := c.Detection.Timeout
	away := func(l detect.ProbeKind) time.Duration {
		return map[detect.ProbeKind]time.Duration{detect.HostProbe: t.Host, detect.PortProbe: t.Port, detect.ServerProbe: t.Server,
			detect.BusinessProbe: t.Business}[l]
	}
	var all []*watcher
	for n, at := range sourcesOf(c) {
		p, err := probe.New(a.targetOf(c, n, at.Port(), passwords.Probe.Reveal()))
		if err != nil {
			return nil, err
		}
		all = append(all, &watcher{node: n, prober: p, limits: c.Limits(), away: away, answered: &a.answered, log: a.Log,
			report: func(n cluster.NodeName, layer detect.ProbeKind, v cluster.HealthResult) {
				a.post(func(l *loop) { l.sawLayer(n, layer, v) })
			},
			reads:   func(n cluster.NodeName, wrong string) { a.post(func(l *loop) { l.sawReads(n, wrong) }) },
			blocked: func(is bool) { a.post(func(l *loop) { l.SetProbeBlocked(n, is) }) },
			refused: func(why string) { a.post(func(l *loop) { l.isRefused("asking the server of "+string(n), why) }) }})
	}
	return all, nil
}

func (a *Agent) targetOf(c *config.Config, n cluster.NodeName, port uint16, password string) probe.Target {
	node, _ := c.NodeNamed(n)
	server := c.ServerOf(n)
	t := c.Detection.Timeout
	return probe.Target{
		Node: n, Address: node.Address, Port: port, User: server.Probe.User, Password: password,
		Business: server.Business.Read, TLS: a.serverTLS(n),
		HostTimeout: t.Host, PortTimeout: t.Port, ServerTimeout: t.Server, BusinessTimeout: t.Business,
	}
}

// watchAll runs watchers until ctx ends.
func watchAll(ctx context.Context, all []*watcher) {
	var running sync.WaitGroup
	for _, w := range all {
		running.Go(func() { w.run(ctx) })
	}
	running.Wait()
}

// run probes all layers until ctx ends.
func (w *watcher) run(ctx context.Context) {
	var layers sync.WaitGroup
	for _, layer := range w.prober.Layers() {
		layers.Go(func() { w.watch(ctx, layer) })
	}
	for clock.Waited(ctx, time.Minute) {
		if w.answers.Load() {
			w.prober.ResetConnectErrors(ctx)
		}
	}
	layers.Wait()
	w.prober.Close()
}

func (w *watcher) watch(ctx context.Context, layer detect.ProbeKind) {
	track := detect.NewHealthTracker(layer, w.limits)
	var said cluster.HealthResult
	var wrong string
	var refused string
	var blocked bool
	for next := range clock.Rounds(ctx, nil) {
		sent := clock.Now()
		track = track.ProbeStarted(sent, w.away(layer))
		answer := w.prober.Ask(ctx, layer)
		now := clock.Now()
		if layer == detect.BusinessProbe && answer.Detail != wrong && ctx.Err() == nil {
			wrong = answer.Detail
			w.reads(w.node, wrong)
		}
		if evidence, ok := answer.Evidence(); ok {
			track = track.Observe(now, evidence)
			if layer == detect.ServerProbe && answer.Class == probe.Answered {
				w.answered.saw(w.node, now)
			}
		} else {
			track = track.Tick(now)
		}

		if layer == detect.ServerProbe {
			w.answers.Store(answer.Class == probe.Answered)
			if is := answer.Class == probe.Blocked; is != blocked {
				blocked = is
				w.blocked(is)
			}
		}
		if why := refusalOf(layer, answer); why != refused && answer.Alive() {
			refused = why
			w.refused(why)
		}
		if v := track.Evaluate(now); v.State != said.State || v.Evidence != said.Evidence {
			w.log.Info("a node looks different", "of", w.node, "layer", layer, "state", v.State, "evidence", v.Evidence)
			said = v
			w.report(w.node, layer, v)
		}

		wait := track.NextInterval()
		if wait == w.limits.Normal && answer.Alive() { // failures are counted at full intervals
			wait = clock.UntilTick(wait)
		}
		next.Reset(wait)
	}

	if wrong != "" {
		w.reads(w.node, "") // whoever asks from now on may ask something else
	}
	if refused != "" {
		w.refused("")
	}
	if blocked {
		w.blocked(false)
	}
}

// refusalOf is why the server turned the account of probes away. What it says to the
// user's own statement is the user's.
func refusalOf(layer detect.ProbeKind, r probe.Result) string {
	if layer == detect.ServerProbe && r.Class == probe.Denied {
		return r.Detail
	}
	return ""
}

// sawLayer takes in what a watcher concluded, and has it published.
func (l *loop) sawLayer(n cluster.NodeName, layer detect.ProbeKind, v cluster.HealthResult) {
	l.UpdateView(n, func(view *cluster.NodeView) {
		switch layer {
		case detect.HostProbe:
			view.Host = v
		case detect.PortProbe:
			view.Port = v
		case detect.ServerProbe:
			view.Server = v
		case detect.BusinessProbe:
			view.Business = v
		}
	})
}
