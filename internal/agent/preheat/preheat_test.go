package preheat

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestPageSet_MapsTablespacesByName(t *testing.T) {
	there := map[uint32]string{0: "innodb_system", 5: "shop/orders", 6: "shop/items", 7: "shop/gone"}
	used, err := parsePoolDump(strings.NewReader("5,3\n0,7\n6,1\n5,9\n99,1\n7,2\n"), there)
	if err != nil {
		t.Fatal(err)
	}
	if want := (pageSet{"shop/orders": {3, 9}, "shop/items": {1}, "shop/gone": {2}}); !maps.EqualFunc(used, want,
		slices.Equal) {
		t.Errorf("parsed %v, want %v", used, want)
	}
	var sent bytes.Buffer
	if err := used.encode(&sent); err != nil {
		t.Fatal(err)
	}
	got, err := decodePages(&sent)
	if err != nil || !maps.EqualFunc(got, used, slices.Equal) {
		t.Errorf("decoded %v (%v), want %v", got, err, used)
	}
	var list bytes.Buffer
	n, err := got.writePoolDump(&list, map[uint32]string{0: "innodb_system", 31: "shop/items", 42: "shop/orders"})
	if want := "31,1\n42,3\n42,9\n"; err != nil || list.String() != want || n != 3 {
		t.Errorf("%d pages are listed as %q (%v), want %q", n, list.String(), err, want)
	}
}

func (p pageSet) count() (n int) {
	for _, of := range p {
		n += len(of)
	}
	return n
}

func TestPageSet_RejectsInvalidInput(t *testing.T) {
	for _, text := range []string{"5\n", "5,x\n", "-1,2\n", "5,4294967296\n"} {
		if p, err := parsePoolDump(strings.NewReader(text), map[uint32]string{5: "a/b"}); err == nil {
			t.Errorf("%q: %v", text, p)
		}
	}
	for _, text := range []string{"7\n", "=a/b\nx\n", "=a/b\n-1\n", "=\n5\n"} {
		if p, err := decodePages(strings.NewReader(text)); err == nil {
			t.Errorf("%q: %v", text, p)
		}
	}
}

// fakePool is a fake server that dumps and loads pages.
type fakePool struct {
	file    string
	names   map[uint32]string
	dumps   int
	loading chan struct{} // closed once a load has begun
	blocks  bool          // a load blocks until it is cancelled
}

func (p *fakePool) BufferPoolDumpFile(context.Context) (string, error) { return p.file, nil }
func (p *fakePool) DumpBufferPool(_ context.Context, percent int) (string, error) {
	p.dumps++
	return p.file, os.WriteFile(p.file, []byte("5,1\n5,2\n"), 0o600)
}
func (p *fakePool) Tablespaces(context.Context) (map[uint32]string, error) { return p.names, nil }
func (p *fakePool) LoadBufferPool(ctx context.Context) error {
	close(p.loading)
	if !p.blocks {
		return nil
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

func newTestPreheater(t *testing.T, self cluster.NodeName, s *fakePool) (*Preheater, *string) {
	s.file, s.loading = filepath.Join(t.TempDir(), "ib_buffer_pool"), make(chan struct{})
	status := new(string)
	return &Preheater{Self: self, Server: s, Log: slog.New(slog.DiscardHandler), ReportStatus: func(d string) { *status = d },
		Config: func() config.Preheat { return config.Preheat{Every: time.Minute, Percent: 25} },
		RequestPages: func(context.Context, cluster.NodeName) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader("=shop/orders\n1\n2\n")), nil
		}}, status
}

func steadyRecord(primary cluster.NodeName) cluster.Record {
	return cluster.Record{Epoch: 3, Phase: cluster.PhaseSteady, Primary: primary}
}

func TestPreheat_LoadsBufferPoolPagesOfPrimary(t *testing.T) {
	server := &fakePool{names: map[uint32]string{8: "shop/orders"}}
	p, status := newTestPreheater(t, "db2", server)
	p.OnClusterRecord(steadyRecord("db1"))
	p.preheatOnce(t.Context(), time.Minute)
	if list, err := os.ReadFile(server.file); err != nil || string(list) != "8,1\n8,2\n" {
		t.Errorf("the dump file contains %q (%v)", list, err)
	}
	if *status != "2 pages that db1 uses" {
		t.Errorf("the status is %q", *status)
	}
}

func TestPreheat_StopsWhenFailoverStarts(t *testing.T) {
	server := &fakePool{names: map[uint32]string{8: "shop/orders"}, blocks: true}
	p, status := newTestPreheater(t, "db2", server)
	p.OnClusterRecord(steadyRecord("db1"))
	over := make(chan struct{})
	go func() { defer close(over); p.preheatOnce(t.Context(), time.Hour) }()
	<-server.loading
	p.OnClusterRecord(steadyRecord("db1")) // a record that changes nothing
	select {
	case <-over:
		t.Fatal("the load was stopped without a reason")
	default:
	}

	p.OnClusterRecord(cluster.Record{Epoch: 4, Phase: cluster.PhaseElecting, Previous: "db1"})
	<-over
	if *status != "stopped by a failover or switchover" {
		t.Errorf("the status is %q", *status)
	}
}

func TestPreheat_RunsOnlyOnReplicaInNormalOperation(t *testing.T) {
	for name, r := range map[string]cluster.Record{
		"there is no record":          {},
		"it is the primary":           steadyRecord("db2"),
		"a switchover is in progress": {Epoch: 4, Phase: cluster.PhaseHandoff, Primary: "db1", Candidate: "db2"},
		"it is being recloned": func() cluster.Record {
			r := steadyRecord("db1")
			r.Rejoin = &cluster.Rejoin{Node: "db2"}
			return r
		}(),
		"an election is in progress": {Epoch: 4, Phase: cluster.PhaseElecting},
	} {
		server := &fakePool{}
		p, _ := newTestPreheater(t, "db2", server)
		p.OnClusterRecord(r)
		p.RequestPages = func(context.Context, cluster.NodeName) (io.ReadCloser, error) {
			t.Errorf("%s, but pages were requested from the primary", name)
			return nil, errors.New("no")
		}
		p.preheatOnce(t.Context(), time.Minute)
	}
}

func TestHotPages_ServedOnlyByPrimary(t *testing.T) {
	server := &fakePool{names: map[uint32]string{5: "shop/orders"}}
	p, _ := newTestPreheater(t, "db1", server)
	p.OnClusterRecord(steadyRecord("db2"))
	if used, err := p.hotPages(t.Context()); err == nil {
		t.Errorf("a replica returned %v", used)
	}
	p.OnClusterRecord(steadyRecord("db1"))
	for range 2 {
		if used, err := p.hotPages(t.Context()); err != nil || used.count() != 2 {
			t.Errorf("the primary returned %v, %v", used, err)
		}
	}

	if server.dumps != 1 {
		t.Errorf("two consecutive requests caused %d dumps", server.dumps)
	}
	p.Config = func() config.Preheat { return config.Preheat{} }
	if used, err := p.hotPages(t.Context()); err == nil {
		t.Errorf("preheating is disabled, but it returned %v", used)
	}
}
