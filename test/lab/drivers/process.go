package drivers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// A program is one process with its clients, as they stay from its start to its end.
type program struct {
	language string
	host     string // in the lab
	slots    []*slot
	process  process.Process
	journal  journal
}

// A slot is one line of the results: a driver on a way in with its settings. Its client gets
// a new number whenever its program is started anew.
type slot struct {
	driver   Driver
	way      Way
	settings string
	client   Client
	program  *program
	before   []Client // those whose programs were ended
	stuck    []string // faults after which it did not write in time
	gone     string   // why it is not measured; empty: it is
}

func (s *slot) String() string { return s.driver.Name + "/" + s.way.Name + "/" + s.settings }

// start starts a program on its host of the lab, which has to be one where names are resolved
// by the lab's own resolver.
func (b *Bench) start(p *program) error {
	dir := filepath.Join(b.lab.Dir, "drivers")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("make a directory for clients: %w", err)
	}
	resolver := filepath.Join(dir, "resolv.conf")
	if err := os.WriteFile(resolver, []byte("nameserver "+b.lab.ResolverAddress()+"\n"), 0o644); err != nil {
		return fmt.Errorf("name the clients' resolver: %w", err)
	}

	var files []string
	for _, s := range p.slots {
		if s.gone != "" {
			continue
		}
		if s.client.Number != 0 {
			s.before = append(s.before, s.client)
		}
		b.started++
		s.client.Number = b.started
		file := filepath.Join(dir, fmt.Sprintf("%d.json", s.client.Number))
		if err := s.client.write(file); err != nil {
			return err
		}
		files = append(files, file)
	}
	if len(files) == 0 {
		return nil
	}

	name := fmt.Sprintf("clients-%d", b.started)
	p.journal.file, p.journal.offset = filepath.Join(dir, name+".log"), 0

	// A host of a lab has its own network and the machine's files; a program that is started
	// there has its own mounts.
	const there = `mount --bind "$0" /etc/resolv.conf && exec "$@"`
	args := append([]string{"sh", "-c", there, resolver, filepath.Join(b.Installed, "bin", p.language)}, files...)
	started, err := process.Start(process.Spec{Lab: b.lab.Dir, Name: name, Namespace: b.lab.Network.Namespace(p.host),
		Log: p.journal.file, Args: args})
	if err != nil {
		return fmt.Errorf("start clients in %s: %w", p.language, err)
	}
	p.process = started
	return nil
}

// workers are what the workers of a slot have done, since its first start or of its present
// client only.
func (p *program) workers(s *slot, present bool) [][]attempt {
	clients := []Client{s.client}
	if !present {
		clients = append(s.before[:len(s.before):len(s.before)], s.client)
	}
	var all [][]attempt
	for i := range s.driver.workers {
		var own []attempt
		for _, c := range clients {
			own = append(own, p.journal.attempts[worker{c.Number, i}]...)
		}
		all = append(all, own)
	}
	return all
}

// writes reports whether all workers of a client have written since a time.
func (p *program) writes(s *slot, since time.Duration) bool {
	for _, all := range p.workers(s, true) {
		if !wroteSince(all, since) {
			return false
		}
	}
	return true
}

// lastError is what a client that does not write says.
func (p *program) lastError(s *slot) string {
	for _, all := range p.workers(s, true) {
		if len(all) > 0 && all[len(all)-1].failure != nil {
			return all[len(all)-1].failure.text
		}
	}
	if noise := strings.TrimSpace(p.journal.noise); noise != "" {
		return noise
	}
	return "it says nothing"
}

// wait waits until every client has written since a time, for so long at the most, and returns
// those that have not. Those that were stuck in that fault before are not waited for again.
func (g *group) wait(ctx context.Context, since, limit time.Duration, fault string) (quiet []*slot, err error) {
	short, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all := func(context.Context) error {
		quiet = nil
		for _, p := range g.programs {
			if err = p.journal.read(); err != nil {
				return nil
			}
			for _, s := range p.slots {
				if s.gone == "" && !slices.Contains(s.stuck, fault) && !p.writes(s, since) {
					quiet = append(quiet, s)
				}
			}
		}
		if len(quiet) > 0 {
			return fmt.Errorf("%d do not, such as %s", len(quiet), quiet[0])
		}
		return nil
	}
	if late := lab.WaitUntil(short, "all clients write", all); late != nil && ctx.Err() != nil {
		return nil, late
	}
	return quiet, err
}

// end ends the clients of a group.
func (g *group) end(ctx context.Context) error {
	for _, p := range g.programs {
		if err := errors.Join(p.process.Kill(ctx), p.journal.read()); err != nil {
			return err
		}
	}
	return nil
}

// now is the time as the clients' programs have it.
func now() time.Duration { return time.Duration(time.Now().UnixNano()) }
