// Package setup answers what this host lacks before a node's agent can run on it, and
// does it: the files below /etc/baton, the option file of the database server, Baton's
// accounts, and the unit of the agent.
//
// It is for a person who sets a host up, not for the agent. The rule: everything that
// stands in the way is found before anything is changed, and a server that has data is
// restarted only if the person has said so.
package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/cleanup"
	"github.com/baton-db/baton/internal/ops/preflight"
)

// Options say what is set up.
type Options struct {
	// From is what `baton init` made: a node's directory, or that of the whole cluster.
	// Empty: the configuration is in its place already.
	From string
	// Config is the file that the agent reads.
	Config string
	// Restart permits to restart a server that has data.
	Restart bool
	// Client is the program that speaks to the server as its administrator, and Defaults
	// an option file with the account. Empty: what people on this host use.
	Client, Defaults string
	// DryRun changes nothing, and tells what would be done.
	DryRun bool

	// Say tells of each step as it begins.
	Say func(string)
}

// Result is what was set up.
type Result struct {
	Cluster string
	Node    cluster.NodeName
	Steps   []string
}

// step is one change of this host.
type step struct {
	what string
	do   func(context.Context) error
}

// plan is all that is known before the first step.
type plan struct {
	Options
	cfg   *config.Config // as it is in From, or in its place
	admin admin
	found server
	steps []step
	left  config.Findings // that the finished host still has

	unit      string // that runs the agent with this configuration; empty: none is known
	agentRuns bool

	// joins is how this host gets into a cluster that runs; nil if the cluster begins with it.
	joins *joining

	// How this host is made, which is different in tests.
	systemctl     func(ctx context.Context, words ...string) (string, error)
	agents        func() ([]int, error) // that run here, by process
	optionDirs    map[string][]string
	shipped       string // the directory of systemd's units that packages fill
	units         string // that of the administrator's
	defaultConfig string
}

// Run sets this host up. With any error among the findings nothing was changed.
func Run(ctx context.Context, o Options) (Result, config.Findings, error) {
	return run(ctx, newPlan(o))
}

func newPlan(o Options) *plan {
	return &plan{Options: o, systemctl: systemctl, agents: cleanup.FindRunningAgents, optionDirs: optionDirs, shipped: "/usr/lib/systemd/system",
		units: "/etc/systemd/system", defaultConfig: defaultConfig}
}

func run(ctx context.Context, p *plan) (Result, config.Findings, error) {
	found := p.look(ctx)
	if len(found.Errors()) > 0 {
		return Result{}, found, nil
	}
	r := Result{Cluster: p.cfg.Cluster, Node: p.cfg.Node}
	for _, s := range p.steps {
		r.Steps = append(r.Steps, s.what)
		p.Say(s.what)
		if p.DryRun {
			continue
		}
		if err := s.do(ctx); err != nil {
			return r, nil, fmt.Errorf("%s: %w", s.what, err)
		}
	}
	return r, distinct(append(found, p.left...)), nil
}

// look finds everything that stands in the way, and plans the steps.
func (p *plan) look(ctx context.Context) config.Findings {
	found := p.source()
	if p.cfg == nil || len(found.Errors()) > 0 {
		return found
	}
	p.agentRuns = accepts(ctx, p.cfg.Socket())
	found = append(found, p.files(ctx)...)
	found = append(found, p.findUnit(ctx)...)
	if own := p.cfg.ServerOf(p.cfg.Node); !p.cfg.IsWitness() {
		found = append(found, p.server(ctx)...)
		found = append(found, p.checkServerUnit(ctx, own)...)
		found = append(found, p.data()...)
		found = append(found, p.handover(own)...)
	}
	found = append(found, p.agent()...)
	return distinct(append(found, p.checkStart(ctx)...))
}

// checkStart returns what would keep the agent from starting after all steps.
func (p *plan) checkStart(ctx context.Context) config.Findings {
	predicted := func(context.Context, config.Node) (config.ServerInfo, error) {
		if p.found.version == "" {
			return config.ServerInfo{}, config.ErrServerUnreachable // the cause is reported already
		}
		return p.found.afterSetup(p.cfg.ServerOf(p.cfg.Node).Flavor), nil
	}
	return config.CheckStart(ctx, p.cfg, preflight.Host{Config: p.cfg}.Inspect, predicted).Errors()
}

// distinct returns each finding once.
func distinct(all config.Findings) (found config.Findings) {
	for _, f := range all {
		if !slices.Contains(found, f) {
			found = append(found, f)
		}
	}
	return found
}

// refuse is a finding that keeps everything from beginning.
func refuse(about, what, mend string) config.Finding {
	return config.Finding{Key: about, Problem: what, Remedy: mend, Severity: config.Error}
}

// oneLine is the text of an error that may be several.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

func (p *plan) add(what string, do func(context.Context) error) {
	p.steps = append(p.steps, step{what, do})
}
