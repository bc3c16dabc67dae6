// Package internal_test keeps the import rule: core
// imports core; an edge imports core and never another edge; what people look
// at sees the store and the core. So a new endpoint cannot reach a database,
// and a web page cannot promote.
package internal_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/baton-db/baton/"

// layer is what the packages of one kind may import of this module, besides
// themselves and what is below them. Names are folders below internal; client is
// the public package.
type layer struct {
	packages []string
	imports  []string
}

var (
	edges = []string{"audit", "backfill", "datadir", "peer", "probe", "db", "fence", "endpoint", "store", "proc",
		"realtime", "pki", "timeline", "vitals", "dnsserver", "ledger", "tickle"}
	people = []string{"api", "web", "cli"}
	trials = []string{"lab", "labcli", "sim", "scenario", "stock"}
	// rooms are the agent's: each does one job for it, and none knows another.
	rooms = []string{"clients", "diverged", "endpoints", "hooks", "names", "neighbours", "notices", "preheat",
		"readeraddr", "reclone", "salvage", "track", "welcome"}
)

// layers is the rule. Packages need not exist yet; one that is in none of them
// is refused until somebody has decided where it belongs.
var layers = []layer{
	{[]string{"core", "deps", "redact", "dbtls"}, nil},
	{[]string{"advise", "clock", "access", "httpcall", "render", "command", "bfd", "whole", "kernel", "invite"},
		[]string{"core"}},
	{edges, []string{"core", "clock", "httpcall", "render", "command", "bfd", "whole", "kernel"}},
	{[]string{"config", "health"}, []string{"core", "clock", "render", "access"}},
	{[]string{"notify"}, []string{"core", "clock", "httpcall", "render"}},
	{[]string{"importer"}, []string{"core", "config"}},
	{people, append([]string{"core", "advise", "clock", "store", "config", "timeline", "health", "access", "importer", "invite"},
		people...)},
	{[]string{"doctor", "remains"}, append([]string{"core", "clock", "config", "health"}, edges...)},
	{[]string{"setup"}, append([]string{"core", "clock", "command", "whole", "invite", "config", "doctor", "remains"}, edges...)},
	{[]string{"execute"}, []string{"core", "clock", "db", "timeline"}},
	// It breaks what is on its own host, and asks the daemon for everything else.
	{[]string{"drill"}, []string{"core", "config", "api", "timeline", "proc"}},
	{rooms, append([]string{"core", "clock", "httpcall", "render", "command", "bfd", "whole", "invite", "config", "health",
		"notify"}, edges...)},
	// The agent wires: it may see everything but what drives it.
	{[]string{"agent"}, slices.Concat([]string{"core", "execute", "clock", "httpcall", "render", "command", "bfd", "whole",
		"invite", "config", "health", "notify", "doctor", "access", "api", "web"}, edges, rooms)},
	{[]string{"lab", "sim", "scenario", "stock"},
		append([]string{"core", "advise", "clock", "config", "health", "notify", "doctor", "agent", "execute", "api", "httpcall", "lab",
			"sim", "scenario"}, edges...)},
	{[]string{"client"}, nil},
	{[]string{"clienttest"}, []string{"client", "lab"}},
	{[]string{"labcli"}, []string{"core", "config", "cli", "lab", "scenario"}},
	{[]string{"packaging"}, []string{"config", "cli", "labcli"}},
}

// allowed says why a file may not import a package, or nothing if it may.
// Both are slash-separated and below the module's root.
func allowed(file, imported string) string {
	from, to := folder(file), folder(imported+"/")
	switch {
	case to == from:
		return ""
	case to == "client" && from != "clienttest":
		return "client is a module of its own, which only internal/clienttest may import"
	case to == "dbtls" && from != "core" && from != "client":
		return "" // every connection to a server follows the same policy
	case to == "redact" && from != "core" && from != "client":
		return "" // text from outside enters in every layer
	case strings.HasPrefix(file, "cmd/baton/") && slices.Contains(trials, to):
		return "hosts that run a database need nothing of the lab: it is baton-lab's"
	case strings.HasPrefix(file, "cmd/"):
		return "" // commands wire what they like
	}

	for _, l := range layers {
		if !slices.Contains(l.packages, from) {
			continue
		}
		if slices.Contains(l.imports, to) {
			return ""
		}
		return fmt.Sprintf("internal/%s may import of this module only itself and %s", from, strings.Join(l.imports, ", "))
	}
	return fmt.Sprintf("nobody has said what internal/%s may import: add it to the table of this test", from)
}

// folder returns the first folder below internal, or outside of it below the
// root.
func folder(name string) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(name, "internal/"), "/")
	return first
}

func TestImportRule(t *testing.T) {
	seen := 0
	eachFile(t, func(name string, fset *token.FileSet, file *ast.File) {
		seen++
		if strings.HasSuffix(name, "_test.go") {
			return
		}
		for _, spec := range file.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if own, is := strings.CutPrefix(imported, module); is {
				if why := allowed(name, own); why != "" {
					t.Errorf("%s imports %s: %s", fset.Position(spec.Pos()), own, why)
				}
			}
		}
	})

	if seen < 10 {
		t.Errorf("only %d files were found: is the test looking at the right place?", seen)
	}
}

func TestEveryPackageSaysWhatItIsFor(t *testing.T) {
	documented := map[string]bool{}
	eachFile(t, func(name string, _ *token.FileSet, file *ast.File) {
		if strings.HasSuffix(name, "_test.go") {
			return
		}
		dir, want := path.Dir(name), "Package "+file.Name.Name+" "
		if file.Name.Name == "main" {
			want = "Command "
		}
		documented[dir] = documented[dir] || strings.HasPrefix(file.Doc.Text(), want)
	})

	for dir, ok := range documented {
		if !ok {
			t.Errorf("%s has no package comment beginning with \"Package …\" (\"Command …\" for a command)", dir)
		}
	}
}

// eachFile parses the Go files of the module that are code.
func eachFile(t *testing.T, visit func(name string, fset *token.FileSet, file *ast.File)) {
	t.Helper()
	err := filepath.WalkDir("..", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir():
			if base := d.Name(); base == "testdata" || base == "vendor" || len(base) > 2 && base[0] == '.' {
				return fs.SkipDir
			}
			return nil
		case !strings.HasSuffix(name, ".go"):
			return nil
		}

		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, name, nil, parser.ParseComments|parser.ImportsOnly)
		if err != nil {
			return err
		}
		if name, err = filepath.Rel("..", name); err == nil {
			visit(filepath.ToSlash(name), fset, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheRuleItself(t *testing.T) {
	for _, tt := range []struct {
		file, imported string
		ok             bool
	}{
		{"internal/core/decide/decide.go", "internal/core/gtid", true},
		{"internal/core/decide/decide.go", "internal/clock", false},
		{"internal/core/decide/decide.go", "internal/db", false},
		{"internal/endpoint/vip/vip.go", "internal/core/cluster", true},
		{"internal/endpoint/vip/vip.go", "internal/endpoint", true},
		{"internal/endpoint/vip/vip.go", "internal/clock", true},
		{"internal/endpoint/vip/vip.go", "internal/db", false},
		{"internal/endpoint/hook/hook.go", "internal/proc", false},
		{"internal/store/embed/embed.go", "internal/store", true},
		{"internal/store/embed/embed.go", "internal/pki", false},
		{"internal/agent/loop.go", "internal/db/mariadb", true},
		{"internal/agent/loop.go", "internal/api", true},
		{"internal/agent/loop.go", "internal/cli", false},
		{"internal/agent/rejoin.go", "internal/reclone", true},
		{"internal/reclone/reclone.go", "internal/db", true},
		{"internal/reclone/reclone.go", "internal/agent", false},
		{"internal/sim/sim.go", "internal/reclone", false},
		{"internal/agent/loop.go", "internal/neighbours", true},
		{"internal/neighbours/claims.go", "internal/endpoint/vip", true},
		{"internal/neighbours/claims.go", "internal/agent", false},
		{"internal/execute/fence.go", "internal/db", true},
		{"internal/execute/fence.go", "internal/db/mariadb", true},
		{"internal/execute/fence.go", "internal/fence", false},
		{"internal/drill/mender.go", "internal/proc", true},
		{"internal/drill/drill.go", "internal/db", false},
		{"internal/cli/drill.go", "internal/drill", false},
		{"internal/agent/loop.go", "internal/lab", false},
		{"internal/agent/loop.go", "internal/endpoints", true},
		{"internal/endpoints/dns.go", "internal/endpoint/cloud", true},
		{"internal/endpoints/dns.go", "internal/agent", false},
		{"internal/endpoints/dns.go", "internal/execute", false},
		{"internal/api/server.go", "internal/endpoints", false},
		{"internal/web/page.go", "internal/store", true},
		{"internal/web/page.go", "internal/agent", false},
		{"internal/web/page.go", "internal/fence", false},
		{"internal/api/server.go", "internal/timeline", true},
		{"internal/cli/status.go", "internal/api", true},
		{"internal/cli/status.go", "internal/lab", false},
		{"internal/cli/status.go", "internal/agent", false},
		{"internal/cli/lab.go", "internal/lab", false},
		{"internal/labcli/lab.go", "internal/lab/load", true},
		{"internal/labcli/lab.go", "internal/cli", true},
		{"internal/labcli/lab.go", "internal/db", false},
		{"internal/sim/sim.go", "internal/agent", true},
		{"internal/sim/sim.go", "internal/cli", false},
		{"internal/lab/lab.go", "internal/sim", true},
		{"internal/newcomer/x.go", "internal/core/gtid", false},
		{"internal/api/server.go", "client", false},
		{"cmd/baton/main.go", "client", false},
		{"internal/clienttest/driver/main.go", "client", true},
		{"client/connector.go", "internal/core/cluster", false},
		{"client/connector.go", "internal/agent", false},
		{"cmd/baton/main.go", "internal/agent", true},
		{"cmd/baton/main.go", "internal/labcli", false},
		{"cmd/baton-lab/main.go", "internal/labcli", true},
	} {
		if why := allowed(tt.file, tt.imported); (why == "") != tt.ok {
			t.Errorf("%s imports %s: %q", tt.file, tt.imported, why)
		}
	}
}
