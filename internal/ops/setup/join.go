package setup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/cleanup"
	"github.com/baton-db/baton/internal/ops/join"
	"github.com/baton-db/baton/internal/platform/clock"
)

// JoinOptions say how this host gets into a cluster that runs.
type JoinOptions struct {
	Options
	// Invitation is the word that `baton node add` has printed, or the file that it wrote.
	Invitation string
	// KeepData says that the server's data is a copy of the cluster's, ReplaceData that it may
	// be replaced by one. Without either, a server that has data of its own is not touched.
	KeepData, ReplaceData bool
	// Patience is how long the cluster may take to let the host in.
	Patience time.Duration
}

// joining is a host on its way into a cluster.
type joining struct {
	JoinOptions
	word   join.InvitationToken
	bundle join.Bundle
	host   string // this host's number, for the cluster
	anew   bool   // what an earlier node has left is moved away
}

// ErrUsed says that the cluster does not know the invitation, or not any more.
var ErrUsed = errors.New("the cluster does not take the invitation")

// Join sets this host up as the invitation says, and has the cluster let it in. With any error
// among the findings nothing was changed.
func Join(ctx context.Context, o JoinOptions) (Result, config.Findings, error) {
	j := &joining{JoinOptions: o, host: hostNumber()}
	if err := j.read(ctx); err != nil {
		if r, is := alreadyIn(o.Config); is && errors.Is(err, ErrUsed) {
			return r, nil, nil
		}
		return Result{}, nil, err
	}
	dir, err := os.MkdirTemp("", "baton-join-")
	if err != nil {
		return Result{}, nil, err
	}
	defer os.RemoveAll(dir)
	if err := unpack(j.bundle, dir); err != nil {
		return Result{}, nil, err
	}
	o.From, o.Restart = dir, o.Restart || o.ReplaceData // whose data goes needs no mercy
	p := newPlan(o.Options)
	p.joins = j
	return p.join(ctx)
}

// alreadyIn is what was set up before, if an agent runs on this host.
func alreadyIn(file string) (Result, bool) {
	cfg, _ := config.Load(file)
	running, err := cleanup.FindRunningAgents()
	if cfg == nil || err != nil || len(running) == 0 {
		return Result{}, false
	}
	return Result{Cluster: cfg.Cluster, Node: cfg.Node}, true
}

func (p *plan) join(ctx context.Context) (Result, config.Findings, error) {
	found := p.lacks()
	if err := p.former(); err != nil {
		return Result{}, nil, err
	}
	if len(found) > 0 {
		return Result{}, found, nil
	}
	return run(ctx, p)
}

// hostNumber tells this host from others, as far as these were not copied from it.
func hostNumber() string {
	id, _ := os.ReadFile("/etc/machine-id") // without one, the name has to do
	name, _ := os.Hostname()
	sum := sha256.Sum256([]byte("baton join " + strings.TrimSpace(string(id)) + " " + name))
	return hex.EncodeToString(sum[:16])
}

// read gets the files of the new node: from a file, or from whoever of the cluster answers.
func (j *joining) read(ctx context.Context) error {
	text := strings.TrimSpace(j.Invitation)
	if content, err := os.ReadFile(text); err == nil {
		if j.bundle, err = join.ReadBundle(content); err != nil {
			return fmt.Errorf("read %s: %w", text, err)
		}
		j.word, err = join.ParseToken(j.bundle.Token)
		return err
	} else if !errors.Is(err, fs.ErrNotExist) && !strings.Contains(text, "@") {
		return fmt.Errorf("read the invitation: %w", err)
	}
	var err error
	if j.word, err = join.ParseToken(text); err != nil {
		return err
	}
	for began := time.Now(); ; {
		err := j.ask(ctx, "files", &j.bundle)
		if !errors.Is(err, peer.ErrRetryLater) || time.Since(began) > askLimit || !clock.Waited(ctx, enterAgain) {
			return err
		}
	}
}

// ask asks one agent of the cluster after the other, until one answers. What it refuses is
// refused.
func (j *joining) ask(ctx context.Context, path string, answer any) error {
	conf := pki.GuestClientTLS(peer.GuestName, j.word.CAFingerprint, time.Now)
	var silent []error
	for _, at := range j.word.Agents {
		call, cancel := context.WithTimeout(ctx, askLimit)
		err := peer.CallAsGuest(call, at, conf, path, join.Request{Secret: j.word.Secret, Host: j.host}, answer)
		cancel()
		var no peer.Refusal
		switch {
		case err == nil:
			return nil
		case errors.Is(err, peer.ErrNoOpenInvitation):
			return fmt.Errorf("%w: %w", ErrUsed, err)
		case errors.As(err, &no):
			return fmt.Errorf("%w: %s", ErrUsed, no.Why)
		}
		silent = append(silent, err)
	}
	return &unreachable{silent}
}

// askLimit is what a step of the cluster may take: all nodes judge new settings.
const askLimit = 40 * time.Second

// unreachable says that nobody of the cluster answers.
type unreachable struct{ each []error }

func (u *unreachable) Error() string {
	return "nobody of the cluster answers: " + oneLine(errors.Join(u.each...))
}

func (u *unreachable) Unwrap() []error { return u.each }

// unpack writes the files of a bundle into an empty directory.
func unpack(b join.Bundle, dir string) error {
	for _, f := range b.Files {
		if !filepath.IsLocal(f.Path) {
			return fmt.Errorf("the invitation has a file %q, which is no name of one", f.Path)
		}
		to := filepath.Join(dir, f.Path)
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(to, f.Content, 0o600); err != nil {
			return err
		}
		if err := os.Chmod(to, f.Mode.Perm()); err != nil {
			return err
		}
	}
	return nil
}

// lacks are files that the configuration names and that a person has to bring.
func (p *plan) lacks() (found config.Findings) {
	for _, file := range p.joins.bundle.MissingFiles {
		if _, err := os.Stat(file); err != nil {
			found = append(found, refuse(file, "the configuration names it, and it is not on this host",
				"copy it from another node, to the same place"))
		}
	}
	return found
}

// former plans to move away what a node has left here that was removed, or that never began.
func (p *plan) former() error {
	old, _ := config.Load(p.Config)
	if old == nil {
		return nil
	}
	if running, err := p.agents(); err != nil || len(running) > 0 {
		return err
	}
	dir := filepath.Join(old.DataDir, old.Cluster)
	_, begun := os.Stat(filepath.Join(old.StateDir(), "agent.json"))
	_, removed := os.Stat(filepath.Join(old.StateDir(), "removed.json"))
	same := old.Cluster == p.joins.bundle.Cluster && old.Node == p.joins.bundle.Node
	neverBegan := same && begun != nil
	if removed != nil && (!neverBegan || p.joins.begunBefore(filepath.Dir(p.Config))) {
		return nil // files tells of it, or goes on with it
	}

	p.joins.anew = true
	aside := ".before-join-" + time.Now().UTC().Format("20060102T150405")
	for _, from := range []string{filepath.Dir(p.Config), dir} {
		if _, err := os.Stat(from); err != nil {
			continue
		}
		p.add(fmt.Sprintf("move %s away, to %s", from, from+aside), func(context.Context) error {
			return os.Rename(from, from+aside)
		})
	}
	return nil
}

// begunBefore reports whether these files are in their place already: this was interrupted.
func (j *joining) begunBefore(dir string) bool {
	return !slices.ContainsFunc(j.bundle.Files, func(f join.File) bool {
		have, err := os.ReadFile(filepath.Join(dir, f.Path))
		return err == nil && !bytes.Equal(have, f.Content)
	})
}

// data refuses a server whose data nobody has said a word about.
func (p *plan) data() config.Findings {
	j, s := p.joins, p.found
	if j == nil || s.version == "" {
		return nil
	}
	about := "server of " + string(p.cfg.Node)
	ofCluster := s.follows && slices.ContainsFunc(p.cfg.Nodes, func(n config.Node) bool {
		return n.Role == cluster.DataRole && n.Name != p.cfg.Node && (n.Address.String() == s.source || string(n.Name) == s.source)
	})
	copied := s.empty || j.ReplaceData
	switch {
	case copied && release(s.version) != release(j.bundle.Primary) && j.bundle.Primary != "":
		return config.Findings{refuse(about, fmt.Sprintf("it is version %s, and the primary %s: it cannot get a copy of the data",
			s.version, j.bundle.Primary), "install version "+release(j.bundle.Primary)+" here, too")}
	case copied, ofCluster, j.KeepData:
		return nil
	}
	what := "it has data of its own"
	if s.follows {
		what += ", and follows " + s.source + ", which is no node of this cluster"
	}
	return config.Findings{refuse(about, what,
		"if that is a copy of the cluster's, such as a backup, add --keep-data; if a copy may take its place, --replace-data: the old data stays beside it until you delete it")}
}

// release is the part of a version within which data can be copied: 11.8 of 11.8.3-MariaDB.
func release(version string) string {
	parts := strings.SplitN(version, ".", 3)
	return strings.Join(parts[:min(2, len(parts))], ".")
}

// enterAgain is the pause before the cluster is asked how far it is.
const enterAgain = 300 * time.Millisecond

// enter has the cluster take the new node in. Its agents are replaced in place meanwhile, so one
// or the other may not answer for a moment.
func (j *joining) enter(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, j.Patience)
	defer cancel()
	said := ""
	for {
		var e join.Progress
		err := j.ask(ctx, "enter", &e)
		var silent *unreachable
		switch {
		case err == nil && e.State != join.StateSpreading:
			return nil
		case err != nil && !errors.As(err, &silent):
			return err
		case err != nil:
			e.Waits = err.Error()
		}
		if e.Waits != said {
			said = e.Waits
			j.Say("  " + said)
		}
		if !clock.Waited(ctx, enterAgain) {
			return fmt.Errorf("the cluster has not let this host in for %s: %s. Run `baton join` again: it goes on where it was", j.Patience, said)
		}
	}
}
