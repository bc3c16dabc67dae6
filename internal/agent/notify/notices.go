package notify

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/platform/httpclient"
)

// A Teller tells people what a node sees. Who looks hands over; he waits for nobody who is
// told.
type Teller struct {
	watch Watch
	box   *Box
}

// New is nil if nobody is to be told.
func New(c *config.Config, secrets []config.NotifySecrets, wall func() time.Time, log *slog.Logger) (*Teller, error) {
	if len(c.Notify.Targets) == 0 {
		return nil, nil
	}
	receivers, err := receiversOf(c, secrets, wall)
	if err != nil {
		return nil, err
	}
	return &Teller{box: NewBox(log, receivers...),
		watch: Watch{Cluster: c.Cluster, Self: c.Node, Hold: c.Notify.Hold, Explain: meaningOf}}, nil
}

// Run tells what has been handed over, until ctx ends.
func (t *Teller) Run(ctx context.Context) { t.box.Run(ctx) }

func meaningOf(r cluster.Reason) Meaning {
	row, _ := reasons.Explain(r)
	return Meaning{Severity: Severity(row.Severity), Sign: row.Sign, Advice: row.You}
}

// Look tells what has changed. own is this node's newest fact, published or not; outage is
// what the history says of the newest switch, once it does.
func (t *Teller) Look(w decide.World, own cluster.Fact, out decide.Outcome, now cluster.Instant, wall time.Time,
	outage *time.Duration) {
	v := View{Now: now, Wall: wall, Outage: outage, Speaker: decide.NotifyingNode(w, now), Alone: w.StoreUnavailable,
		Record: w.Record, Alive: func(n cluster.NodeName) bool { return decide.HasRecentFact(w, n, now) },
		Conditions: map[cluster.NodeName][]cluster.Condition{w.Self: tellable(own)}}
	for node, f := range w.Facts {
		if node != w.Self {
			v.Conditions[node] = tellable(f.Value)
		}
	}
	for node := range v.Conditions {
		if w.Record.MaintenanceOf(node) != nil {
			delete(v.Conditions, node) // nobody is alarmed by it
		}
	}

	row, _ := reasons.Explain(out.Why)
	if out.Next == nil && (row.Severity == reasons.Warning || row.Severity == reasons.Critical) {
		v.Held, v.HeldDetail = out.Why, out.Detail
	}
	for _, one := range t.watch.Look(v) {
		t.box.Put(one)
	}
}

// tellable are the conditions of a node of which there is something to tell: something to do.
func tellable(f cluster.Fact) []cluster.Condition {
	return slices.DeleteFunc(slices.Clone(f.Conditions), func(c cluster.Condition) bool {
		row, _ := reasons.Explain(c.Reason)
		return row.Severity == reasons.Normal
	})
}

// receiversOf are those that a configuration names.
func receiversOf(c *config.Config, secrets []config.NotifySecrets, now func() time.Time) ([]Receiver, error) {
	var all []Receiver
	for i, t := range c.Notify.Targets {
		tls, err := pki.Files(t.TLS).Client()
		if err != nil {
			return nil, fmt.Errorf("notify.targets[%d] (%s): %w", i, t.Name, err)
		}

		r := Receiver{Name: t.Name, Least: Severity(t.Least)}
		if slices.Contains(Hooks(), t.Kind) {
			address := t.URL
			if t.URLFile != "" {
				address = secrets[i].URL.Reveal()
			}
			r.Sender = Hook{Kind: t.Kind, URL: address, Secret: secrets[i].Secret.Reveal(),
				Client: httpclient.Client{TLS: tls}, Now: now}
		} else {
			r.Sender = Mail{Server: t.Server, From: t.From, To: t.To, User: t.User,
				Password: secrets[i].Password.Reveal(), Security: t.Security, TLS: tls, Now: now}
		}
		all = append(all, r)
	}
	return all, nil
}

// Told is what came of trying one target.
type Told struct {
	Name, Kind string
	Err        error
}

// SendTest tells a test to one target, or to all, from this host and now.
func SendTest(ctx context.Context, c *config.Config, only string) ([]Told, error) {
	secrets, found := c.NotifySecrets()
	if err := found.Err(); err != nil {
		return nil, err
	}
	receivers, err := receiversOf(c, secrets, time.Now)
	if err != nil {
		return nil, err
	}

	var all []Told
	for i, r := range receivers {
		if only != "" && r.Name != only {
			continue
		}
		n := Notice{ID: fmt.Sprintf("%s/test/%d", c.Cluster, time.Now().UnixNano()), Kind: Test,
			Severity: Note, Cluster: c.Cluster, By: c.Node, At: time.Now().UTC().Format(time.RFC3339),
			Detail: "nothing: somebody tries whether this arrives"}
		all = append(all, Told{r.Name, c.Notify.Targets[i].Kind, Try(ctx, r.Sender, n)})
	}
	return all, nil
}
