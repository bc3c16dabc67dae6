package setup

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/ops/join"
)

// door is an agent of a cluster that lets hosts in, as answer says.
func door(t *testing.T, answer func(join.Request) (any, error)) join.InvitationToken {
	t.Helper()
	here := netip.MustParseAddr("127.0.0.1")
	authority, err := pki.NewAuthority("shop", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	f := pki.Files{CA: filepath.Join(dir, "ca.crt"), Cert: filepath.Join(dir, "db2.crt"), Key: filepath.Join(dir, "db2.key")}
	pair, err := authority.Issue("db2", []netip.Addr{here}, time.Now())
	if err := errors.Join(err, authority.KeyPair().Write(f.CA, filepath.Join(dir, "ca.key")), pair.Write(f.Cert, f.Key)); err != nil {
		t.Fatal(err)
	}
	id, err := pki.Load(f, "db2", []netip.Addr{here}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	link, err := peer.Listen(t.Context(), peer.Options{Self: "db2", Server: id.ServerTLS(), Log: slog.New(slog.DiscardHandler),
		Nodes:    map[cluster.NodeName]netip.AddrPort{"db2": netip.AddrPortFrom(here, 0)},
		Client:   func(n cluster.NodeName) *tls.Config { return id.ClientTLS(string(n)) },
		GuestTLS: id.GuestServerTLS(), IsGuestExpected: func(context.Context) bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"files", "enter"} {
		link.HandleGuest(path, func(_ context.Context, _ string, question []byte) (any, error) {
			var q join.Request
			if err := json.Unmarshal(question, &q); err != nil {
				return nil, err
			}
			return answer(q)
		})
	}

	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- link.Serve(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	nobody := netip.AddrPortFrom(here, 1) // an agent that is being replaced
	return join.InvitationToken{Secret: join.NewSecret(), CAFingerprint: id.Fingerprint(),
		Agents: []netip.AddrPort{nobody, netip.MustParseAddrPort(link.Addr().String())}}
}

// joins has a host join by that word.
func (h *host) joins(w join.InvitationToken, change func(*JoinOptions)) {
	o := JoinOptions{Options: h.Options, Patience: 10 * time.Second}
	if change != nil {
		change(&o)
	}
	h.plan.joins = &joining{JoinOptions: o, word: w, host: "h1",
		bundle: join.Bundle{Cluster: "shop", Node: "db1", Primary: h.server.QueryValue(h.t, "SELECT VERSION()")}}
}

func TestAHostIsLetInBeforeItsAgentStarts(t *testing.T) {
	h := newHost(t, nil)
	var asked []join.Request
	w := door(t, func(q join.Request) (any, error) {
		asked = append(asked, q)
		if len(h.asked) > 0 && strings.Contains(strings.Join(h.asked, " "), "enable") {
			t.Error("the agent was started before")
		}
		if len(asked) < 3 {
			return join.Progress{Node: "db1", State: join.StateSpreading, Waits: "db2, db3"}, nil
		}
		return join.Progress{Node: "db1", State: join.StateExpected}, nil
	})
	h.joins(w, nil)
	if _, found := h.again(); len(found.Errors()) > 0 {
		t.Fatal(found)
	}
	if want := (join.Request{Secret: w.Secret, Host: "h1"}); len(asked) != 3 || asked[0] != want {
		t.Errorf("the cluster was asked %v", asked)
	}
	told := slices.DeleteFunc(slices.Clone(h.said), func(s string) bool { return !strings.Contains(s, "db2, db3") })
	if len(told) != 1 || !slices.Contains(h.asked, "enable --now baton.service") {
		t.Errorf("it said %q, and asked systemd %q", h.said, h.asked)
	}
}

func TestDataThatNobodyHasSaidAWordAboutIsNotTouched(t *testing.T) {
	h := newHost(t, nil)
	h.server.Exec(t, "SET GLOBAL read_only = OFF", "CREATE DATABASE own")
	w := door(t, func(join.Request) (any, error) { return join.Progress{State: join.StateExpected}, nil })
	h.joins(w, nil)
	h.refuses("it has data of its own; if that is a copy of the cluster's")
	h.joins(w, func(o *JoinOptions) { o.ReplaceData = true })
	h.plan.joins.bundle.Primary = "9.7.1"
	h.refuses("it cannot get a copy of the data; install version 9.7 here, too")

	h.joins(w, func(o *JoinOptions) { o.KeepData = true })
	if _, found := h.again(); len(found.Errors()) > 0 {
		t.Fatal(found)
	}
	if got := h.server.QueryValue(t, "SELECT @@read_only"); !sqlbase.IsReadOnly(got) {
		t.Errorf("read_only is %s: clients could write there", got)
	}
	if h.server.QueryValue(t, "SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = 'own'") != "1" {
		t.Error("its data is gone")
	}
}

func TestWhatTheClusterRefusesEndsIt(t *testing.T) {
	h := newHost(t, nil)
	w := door(t, func(join.Request) (any, error) { return nil, errors.New("another host has used it") })
	h.joins(w, nil)
	_, _, err := run(t.Context(), h.plan)
	if !errors.Is(err, ErrUsed) || !strings.Contains(err.Error(), "another host has used it") {
		t.Errorf("it says %v", err)
	}
	if slices.Contains(h.asked, "enable --now baton.service") {
		t.Error("the agent was started")
	}
	_, _, err = Join(t.Context(), JoinOptions{Options: h.Options, Invitation: w.String()})
	if !errors.Is(err, ErrUsed) {
		t.Errorf("its files are refused, and it says %v", err)
	}
}

func TestWhatAnEarlierNodeLeftIsMovedAway(t *testing.T) {
	h := newHost(t, nil)
	cfg, found := config.Load(filepath.Join(h.From, "baton.yaml"))
	if found.Err() != nil {
		t.Fatal(found)
	}
	data := t.TempDir()
	text, err := os.ReadFile(cfg.File)
	if err != nil {
		t.Fatal(err)
	}
	old := strings.Replace(string(text), "#data_dir: /var/lib/baton", "data_dir: "+data, 1)
	state := filepath.Join(data, "shop", "state")
	if err := errors.Join(os.MkdirAll(state, 0o700), os.WriteFile(h.Config, []byte(old), 0o644),
		os.WriteFile(filepath.Join(state, "agent.json"), []byte("{}"), 0o600)); err != nil {
		t.Fatal(err)
	}
	h.joins(door(t, func(join.Request) (any, error) { return join.Progress{State: join.StateExpected}, nil }), nil)
	h.plan.steps = nil
	if err := h.plan.former(); err != nil || len(h.plan.steps) > 0 {
		t.Errorf("a node that nobody has removed is moved away: %v", h.plan.steps)
	}
	if err := os.WriteFile(filepath.Join(state, "removed.json"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, findings, err := h.plan.join(t.Context())
	if err != nil || len(findings.Errors()) > 0 {
		t.Fatal(err, findings)
	}
	now, err := os.ReadFile(h.Config)
	if err != nil || strings.Contains(string(now), data) {
		t.Errorf("it has the old configuration: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(data, "shop.before-join-*", "state", "removed.json")); len(left) != 1 {
		t.Errorf("the old directory is %q", left)
	}
}
