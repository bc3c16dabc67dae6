package setup

import (
	"context"
	"maps"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/core/topology"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/proc"
)

func isGTIDOption(o generate.Option) bool {
	return o.Name == "gtid_mode" || o.Name == "enforce_gtid_consistency"
}

// GTIDOptionFile is the option file with the GTID settings of the local server. It is separate from
// the other options, because the server needs it even if Baton never takes over.
type GTIDOptionFile struct {
	Config    *config.Config
	Variables map[string]string // the server's global variables
	Persisted []string          // the result of PersistedOptionsSQL
}

// Check returns why the server would not start with the settings after Write.
func (f GTIDOptionFile) Check(ctx context.Context, g topology.GTIDSettings) config.Findings {
	_, found := f.plan(ctx, g)
	return found
}

// Write makes the server's next start use the settings.
func (f GTIDOptionFile) Write(ctx context.Context, g topology.GTIDSettings) error {
	steps, found := f.plan(ctx, g)
	if err := found.Errors().Err(); err != nil {
		return err
	}
	for _, s := range steps {
		if err := s.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (f GTIDOptionFile) plan(ctx context.Context, g topology.GTIDSettings) ([]step, config.Findings) {
	own, about := f.Config.ServerConfigOf(f.Config.Node), "server of "+string(f.Config.Node)
	process, err := proc.FindBySocket(ctx, own.Socket)
	if err != nil {
		return nil, config.Findings{errorFinding(about, "cannot find its process: "+err.Error(), "run the agent as root on the server's host")}
	}
	p := newPlan(Options{})
	p.cfg, p.optionDirs, p.writesGTIDFile = f.Config, nil, true
	p.serverState = serverState{variables: maps.Clone(f.Variables), persisted: f.Persisted, process: process}
	wanted := []generate.Option{
		{Name: "enforce_gtid_consistency", Value: g.Consistency, TakesEffect: generate.AfterRestart, Reason: "required by gtid_mode"},
		{Name: "gtid_mode", Value: g.Mode, TakesEffect: generate.AfterRestart, Reason: "must match the other servers, also without Baton"},
	}
	for _, o := range wanted {
		delete(p.serverState.variables, o.Name) // a value from SET GLOBAL says nothing about the next start
	}
	now, _ := sqlbase.StartOptionsPredictor{PID: process.PID, Variables: f.Variables}.PredictOptions() // planOptionFile reports a failure
	if now.GroupSuffix == "" && p.sharesMainOptionFile(now.MainFile) {
		return nil, config.Findings{errorFinding(about, "another server also reads "+now.MainFile, "follow docs/start/migration.md#enable-gtids-manually")}
	}
	found := p.planOptionFile(own, wanted, about)
	return p.steps, found
}
