package internal_test

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestAgent_IsNotPassedToWorkers(t *testing.T) {
	s := newTypedSource(t)
	uses := 0
	for _, file := range s.load("internal/agent") {
		isWiring := slices.Contains([]string{"agent.go", "wiring.go"}, filepath.Base(s.fset.File(file.Pos()).Name()))
		ast.PreorderStack(file, nil, func(n ast.Node, parents []ast.Node) bool {
			e, ok := n.(ast.Expr)
			if !ok || s.typeName(e) != "agent.Agent" {
				return true
			}
			uses++
			if !isWiring || passesOn(e, parents[len(parents)-1]) {
				t.Errorf("%s uses the whole Agent: pass only what is needed, in agent.go or wiring.go", s.fset.Position(n.Pos()))
			}
			return false
		})
	}
	if uses == 0 {
		t.Error("the type Agent was not found")
	}
}

// passesOn reports whether parent hands the value of e to a function or stores it.
func passesOn(e ast.Expr, parent ast.Node) bool {
	switch p := parent.(type) {
	case *ast.CallExpr, *ast.CompositeLit, *ast.KeyValueExpr, *ast.SendStmt:
		return true
	case *ast.AssignStmt:
		_, isVariable := e.(*ast.Ident)
		return isVariable && slices.Contains(p.Rhs, e)
	}
	return false
}

func TestNode_IsChangedOnlyThroughSimulatedMethods(t *testing.T) {
	s := newTypedSource(t)
	inAgent, inSimulator := s.checkNodeChanges("internal/agent"), s.checkNodeChanges("test/sim")
	if len(inAgent) == 0 {
		t.Error("found no method through which the agent changes a node")
	}
	for method := range inAgent {
		if !inSimulator[method] {
			t.Errorf("only the agent calls %s: simulate its source, or add it to test/sim/worker_reports.go", method)
		}
	}
}

// checkNodeChanges reports direct changes of a node in the packages below a folder. It returns the
// node's methods without a result that those packages use.
func (s *typedSource) checkNodeChanges(folder string) map[string]bool {
	methods := map[string]bool{}
	for _, file := range s.load(folder) {
		for n := range ast.Preorder(file) {
			for _, target := range s.changedBy(n) {
				if s.isPartOfNode(target) {
					s.t.Errorf("%s changes %s directly: use a method of package node", s.fset.Position(n.Pos()), types.ExprString(target))
				}
			}
			if e, ok := n.(*ast.SelectorExpr); ok && s.isPartOfNode(e) {
				if f, ok := s.info.Uses[e.Sel].(*types.Func); ok && f.Signature().Results().Len() == 0 {
					methods[f.Name()] = true
				}
			}
		}
	}
	return methods
}

// changedBy returns the expressions that n changes, or makes changeable through a pointer.
func (s *typedSource) changedBy(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.UnaryExpr:
		if n.Op == token.AND && !s.isNodeState(n.X) {
			return []ast.Expr{n.X}
		}
	case *ast.CallExpr:
		if slices.Contains([]string{"delete", "clear", "copy", "maps.Copy", "maps.DeleteFunc", "slices.DeleteFunc", "slices.Sort"}, types.ExprString(n.Fun)) {
			return n.Args[:1]
		}
	}
	return nil
}

func (s *typedSource) isNodeState(e ast.Expr) bool {
	return s.typeName(e) == "node.Node" || s.typeName(e) == "node.ClusterCache"
}

func (s *typedSource) isPartOfNode(e ast.Expr) bool {
	switch part := ast.Unparen(e).(type) {
	case *ast.SelectorExpr:
		e = part.X
	case *ast.IndexExpr:
		e = part.X
	case *ast.StarExpr:
		e = part.X
	default:
		return false
	}
	return s.isNodeState(e) || s.isPartOfNode(e)
}

// serverChanges lists the files of the agent that change a database server or kill its sessions
// outside a step of reconcile.Next, each with the decision that it must use.
var serverChanges = map[string]string{
	"dbhost/binlog_search.go":    "PlanNetTimeout",
	"dbhost/blockers.go":         "MayKillBlockingSessions",
	"dbhost/commit_delay.go":     "MayDelayCommits",
	"dbhost/crash_handler.go":    "MayKillStuckCrashHandler",
	"dbhost/foreign_replicas.go": "ShouldDisconnectUnmanagedReplicas",
	"dbhost/host_cache.go":       "HostCacheTracker",
	"dbhost/write_probe.go":      "PlanBackgroundWork",
	"preheat/preheat.go":         "PlanBackgroundWork",
	"recovery/superseded.go":     "PlanSupersededServer",
}

// changesOnRequest lists the files and folders that change a server for a step of reconcile.Next, or
// at the request of another file.
var changesOnRequest = []string{
	"executor", "binlogfetch/receiver.go", "binlogfetch/relay.go", "dbhost/step_runner.go", "dbhost/rejoin.go",
	"errant/rewind.go", "reclone/install.go", "reclone/mysql.go",
	"dbhost/temporary_settings.go", // only reverts the changes of other files
	"database.go",                  // implements StopReplication
	"membership/own_removal.go",    // the removing node asks decide.MustStopReplicationForRemoval
}

func TestServer_IsChangedOnlyAsCoreDecides(t *testing.T) {
	s := newTypedSource(t)
	unused := maps.Clone(serverChanges)
	for _, file := range s.load("internal/agent") {
		name := strings.TrimPrefix(s.fset.File(file.Pos()).Name(), "../internal/agent/")
		var change string
		hasDecision := false
		for n := range ast.Preorder(file) {
			if e, ok := n.(*ast.SelectorExpr); ok {
				hasDecision = hasDecision || e.Sel.Name == serverChanges[name] && strings.Contains(s.info.Uses[e.Sel].Pkg().Path(), "internal/core/")
				if f, ok := s.info.Uses[e.Sel].(*types.Func); ok && changesServer(f) {
					change = f.Name()
				}
			}
		}
		if change == "" || isBelow(name, changesOnRequest) {
			continue
		}
		delete(unused, name)
		if !hasDecision {
			t.Errorf("%s uses %s without a decision of core/reconcile: plan the change there, and list it in serverChanges", name, change)
		}
	}
	for name := range unused {
		t.Errorf("found no change of the server in %s: remove it from serverChanges", name)
	}
}

// changesServer reports whether a method may change a server. A new method of an interface in package
// db counts as a change, unless it is listed here.
func changesServer(method *types.Func) bool {
	receiver := method.Signature().Recv()
	if receiver == nil {
		return false
	}
	owner, name := strings.TrimPrefix(types.TypeString(receiver.Type(), (*types.Package).Name), "*"), method.Name()
	switch owner {
	case "db.Observer", "db.TransactionInspector", "db.CopyInspector", "db.AdoptionInspector", "db.RewindPrivilegeChecker":
		return false
	case "dbhost.Process", "dbhost.serverProcess", "executor.Process":
		return slices.Contains([]string{"Start", "Stop", "Kill"}, name)
	}
	if owner == "preheat.Server" || strings.HasPrefix(owner, "db.") && types.IsInterface(receiver.Type()) {
		return !slices.Contains([]string{"Activity", "ApplierWork", "BinlogState", "Certificates", "CheckClonedGTIDs", "CheckClonePlugin",
			"CheckAgentLogin", "CheckWriterLogin", "ReadAccounts",
			"CheckSourceLogin", "Close", "FindLockHolders", "ListBlockingSessions", "ListUnknownEvents", "ReadProbe", "TLSFiles"}, name)
	}
	return name == "StopReplication"
}

// typedSource resolves the types in the agent, the core, package db and the simulator, without their
// tests. For speed it reads no other package, and ignores the type errors that follow from that.
type typedSource struct {
	t        *testing.T
	fset     *token.FileSet
	info     types.Info
	files    map[string][]*ast.File // by folder
	packages map[string]*types.Package
}

func newTypedSource(t *testing.T) *typedSource {
	s := &typedSource{t: t, fset: token.NewFileSet(), files: map[string][]*ast.File{}, packages: map[string]*types.Package{},
		info: types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}}
	forEachGoFile(t, func(name string, _ *token.FileSet, _ *ast.File) {
		if strings.HasSuffix(name, "_test.go") || !isBelow(name, []string{"internal/agent", "internal/core", "test/sim"}) && path.Dir(name) != "internal/db" {
			return
		}
		file, err := parser.ParseFile(s.fset, filepath.Join("..", name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		s.files[path.Dir(name)] = append(s.files[path.Dir(name)], file)
	})
	return s
}

// Import implements types.Importer.
func (s *typedSource) Import(importPath string) (*types.Package, error) {
	dir := strings.TrimPrefix(importPath, module)
	if s.files[dir] == nil {
		return nil, errors.ErrUnsupported
	}
	if s.packages[dir] == nil {
		c := types.Config{Importer: s, Error: func(error) {}, IgnoreFuncBodies: isBelow(dir, []string{"internal/core"})}
		s.packages[dir], _ = c.Check(module+dir, s.fset, s.files[dir], &s.info)
	}
	return s.packages[dir], nil
}

// load resolves the types of the packages below a folder, and returns their files.
func (s *typedSource) load(folder string) (all []*ast.File) {
	for dir, files := range s.files {
		if isBelow(dir, []string{folder}) {
			_, _ = s.Import(dir)
			all = append(all, files...)
		}
	}
	return all
}

// typeName returns the type of e as package.Name, also if e is a pointer.
func (s *typedSource) typeName(e ast.Expr) string {
	return strings.TrimPrefix(types.TypeString(s.info.TypeOf(e), (*types.Package).Name), "*")
}

// usersOfHostClock lists the parts of the agent that use this machine directly, and not agent.Platform.
var usersOfHostClock = []string{"platform_local.go", "clientconn", "hostedwitness", "hostgate/fallback.go", "netcheck/logins.go",
	"netcheck/track.go", "nodewatch/service_prober.go", "readervip", "servicecheck", "storereconnect"}

func TestAgent_ReadsClockOfItsPlatform(t *testing.T) {
	s := newTypedSource(t)
	allowed := 0
	for _, file := range s.load("internal/agent") {
		name := strings.TrimPrefix(s.fset.File(file.Pos()).Name(), "../internal/agent/")
		for n := range ast.Preorder(file) {
			e, ok := n.(*ast.SelectorExpr)
			if !ok || types.ExprString(e) != "clock.Now" {
				continue
			}
			switch _, isVariable := s.info.Uses[e.X.(*ast.Ident)].(*types.Var); {
			case isVariable:
			case isBelow(name, usersOfHostClock):
				allowed++
			default:
				t.Errorf("%s reads this machine's clock: give the component a clock.Clock", s.fset.Position(n.Pos()))
			}
		}
	}
	if allowed == 0 {
		t.Error("found no use of clock.Now")
	}
}
