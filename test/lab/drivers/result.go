package drivers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/test/lab"
)

// A Result is everything that was measured.
type Result struct {
	Machine lab.Machine `json:"machine"`
	Server  string      `json:"server"` // flavor and version
	Profile string      `json:"profile"`
	CapMS   float64     `json:"cap_ms"` // nobody was waited for longer
	Clients int         `json:"clients"`
	Writes  int         `json:"writes"` // acknowledged, faults or not
	Cells   []Cell      `json:"cells"`
	Missing []Missing   `json:"missing,omitempty"`
}

// A Cell is one driver on one way in with its settings, through one kind of fault.
type Cell struct {
	Driver   string `json:"driver"`
	Way      string `json:"way"`
	Settings string `json:"settings"`
	Fault    string `json:"fault"`

	Runs   int     `json:"runs"`
	Median float64 `json:"median_ms"`
	Worst  float64 `json:"worst_ms"`
	// Open is how many runs had not ended at the cap.
	Open int `json:"open,omitempty"`

	// Errors and Dead are sums of all runs.
	Errors map[string]int `json:"errors,omitempty"`
	Dead   int            `json:"dead,omitempty"`

	// Of the writes: Lost were acknowledged and are not there, Doubled are there twice, and
	// Done are there though the program was told of an error.
	Lost    int `json:"lost,omitempty"`
	Doubled int `json:"doubled,omitempty"`
	Done    int `json:"done,omitempty"`

	Each []Measurement `json:"each"`
}

// Missing is what could not be measured.
type Missing struct {
	Driver   string `json:"driver"`
	Way      string `json:"way"`
	Settings string `json:"settings"`
	Why      string `json:"why"`
}

// result ends the clients and compares what they saw with what the primary has.
func (b *Bench) result(ctx context.Context, r Result) (Result, error) {
	r.Profile, r.CapMS = b.lab.Profile, float64(Cap.Milliseconds())
	for _, g := range b.groups {
		if err := g.end(ctx); err != nil {
			return r, err
		}
	}
	r.Machine.LoadAfter = lab.LoadAverage()
	if err := b.lab.WaitSteady(ctx); err != nil {
		return r, err
	}
	primary, err := b.lab.Agents.Primary(ctx)
	if err != nil {
		return r, err
	}
	if r.Server, err = b.lab.Servers.QueryValue(ctx, primary, "SELECT VERSION()"); err != nil {
		return r, err
	}
	rows, err := b.rows(ctx, primary)
	if err != nil {
		return r, err
	}
	for _, g := range b.groups {
		for _, s := range g.slots {
			r.add(g, s, rows)
		}
	}
	return r, nil
}

// add adds the cells of a client.
func (r *Result) add(g *group, s *slot, rows map[row]int) {
	if s.gone != "" {
		r.Missing = append(r.Missing, Missing{s.driver.Name, s.way.Name, s.settings, s.gone})
		return
	}
	if len(g.spans) == 0 {
		return
	}
	r.Clients++
	for _, all := range s.program.workers(s, false) {
		for _, a := range all {
			if a.failure == nil {
				r.Writes++
			}
		}
	}

	var cells []*Cell
	for _, span := range g.spans {
		i := slices.IndexFunc(cells, func(c *Cell) bool { return c.Fault == span.fault })
		if i < 0 {
			i = len(cells)
			cells = append(cells, &Cell{Driver: s.driver.Name, Way: s.way.Name, Settings: s.settings, Fault: span.fault})
		}
		// Who was stuck once is not waited for again, so later runs say nothing of it.
		if c := cells[i]; c.Open == 0 {
			c.add(measure(s.program.workers(s, false), span.Span))
			c.count(s, span.Span, rows)
		}
	}
	for _, c := range cells {
		r.Cells = append(r.Cells, *c)
	}
}

// add takes a run in.
func (c *Cell) add(m Measurement) {
	c.Each = append(c.Each, m)
	c.Runs = len(c.Each)
	var away []float64
	c.Open = 0
	for _, m := range c.Each {
		away = append(away, m.Away)
		if m.Open {
			c.Open++
		}
	}
	slices.Sort(away)
	c.Median, c.Worst = away[len(away)/2], away[len(away)-1]

	if c.Errors == nil {
		c.Errors = map[string]int{}
	}
	for label, n := range m.Errors {
		c.Errors[label] += n
	}
	c.Dead += m.Dead
}

// A row is one that a worker has written, or tried to.
type row struct {
	worker
	n int32
}

// count compares the writes of a span with the rows that are there.
func (c *Cell) count(s *slot, span Span, rows map[row]int) {
	for _, client := range append(s.before[:len(s.before):len(s.before)], s.client) {
		for i := range s.driver.workers {
			w := worker{client.Number, i}
			for _, a := range s.program.journal.attempts[w] {
				if a.end < span.From || a.start > span.Until {
					continue
				}
				there := rows[row{w, a.n}]
				switch {
				case there > 1:
					c.Doubled++
				case there == 0 && a.failure == nil:
					c.Lost++
				case there == 1 && a.failure != nil:
					c.Done++
				}
			}
		}
	}
}

// rows are how often each row is there.
func (b *Bench) rows(ctx context.Context, node string) (map[row]int, error) {
	db := b.lab.Servers.OpenWithTimeout(node, 2*time.Minute)
	defer db.Close()
	found, err := db.QueryContext(ctx, "SELECT client, worker, n FROM "+table)
	if err != nil {
		return nil, fmt.Errorf("read what the clients wrote: %w", err)
	}
	defer found.Close()
	rows := map[row]int{}
	for err == nil && found.Next() {
		var r row
		err = found.Scan(&r.client, &r.number, &r.n)
		rows[r]++
	}
	if err = errors.Join(err, found.Err()); err != nil && !errors.Is(err, sql.ErrNoRows) {
		return nil, fmt.Errorf("read what the clients wrote: %w", err)
	}
	return rows, nil
}
