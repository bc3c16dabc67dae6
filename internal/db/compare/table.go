package compare

import (
	"context"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

const (
	// The comparison of a table ends when it has found this many ranges or rows that differ.
	maxDifferences   = 100
	maxDifferentRows = 100_000

	maxRestarts = 2 // of one table, after DDL
)

// tableComparison is the state of the comparison of one table.
type tableComparison struct {
	run     *run
	servers *serverPair
	result  TableResult
	// finished means that no work remains, and complete that all rows were compared.
	finished, complete bool
	pauseAt            time.Time // when a quick run turns to the next table

	definitions   string // digest; empty until the definitions are compared
	plan          readPlan
	estimatedRows int64
	scan          keyScan
	checkpoint    Checkpoint // the last state without suspects
}

func (r *run) newTable(name TableName) *tableComparison {
	return &tableComparison{run: r, servers: r.servers, result: TableResult{Table: name}}
}

func (t *tableComparison) resumeFrom(c Checkpoint) {
	if c.Current != nil && c.Current.Table == t.result.Table {
		t.checkpoint = c
	}
}

func (t *tableComparison) request(op operation) Request {
	return Request{Op: op, Table: t.result.Table, Plan: t.plan}
}

// advance compares until the table is finished or has rowLimit compared rows. It returns only the
// errors that end the run.
func (t *tableComparison) advance(ctx context.Context, rowLimit int64) error {
	var lockedSince time.Time
	for restarts := 0; ; {
		rowsBefore := t.result.Rows
		err := t.compare(ctx, rowLimit)
		if reasonOf(err) == ReadFailed && t.definitions != "" && reasonOf(t.checkDefinitions(ctx)) == SchemaChanged {
			err = errSchemaChanged
		}
		switch reasonOf(err) {
		case "", MissingPrivilege, ReplicaBehind, SourceChanged:
			return err
		case SchemaChanged:
			t.addRows(-t.result.Rows)
			*t = tableComparison{run: t.run, servers: t.servers, result: TableResult{Table: t.result.Table}, pauseAt: t.pauseAt}
			if restarts++; restarts <= maxRestarts {
				continue
			}
		case Locked:
			if lockedSince.IsZero() || t.result.Rows > rowsBefore {
				lockedSince = time.Now()
			}
			if time.Since(lockedSince) < t.run.options.StallTimeout {
				t.run.reportProgress(ThrottleLock)
				clock.Sleep(ctx, 5*watchInterval)
				continue
			}
		}
		t.result.Reason, t.result.Detail, t.finished = reasonOf(err), err.Error(), true
		return nil
	}
}

func (t *tableComparison) compare(ctx context.Context, rowLimit int64) (err error) {
	t.addRows(0)
	if err := t.run.throttle(ctx); err != nil {
		return err
	}
	if t.definitions == "" {
		if err := t.start(ctx); err != nil || t.finished {
			return err
		}
	}
	var complete bool
	if t.plan.Key == nil {
		complete, err = t.compareWithoutKey(ctx, rowLimit)
	} else {
		complete, err = t.compareByKey(ctx, rowLimit)
	}
	if err == nil && complete {
		err = t.checkDefinitions(ctx)
	}
	if err == nil {
		t.complete, t.finished = complete, complete || t.hasEnoughDifferences()
	}
	return err
}

// start compares the definitions, and plans how to read the rows.
func (t *tableComparison) start(ctx context.Context) error {
	name, info := t.result.Table, t.servers.info
	if info[primary].LogFilters.excludes(name) || info[replica].ApplyFilters.excludes(name) {
		return notCompared(Filtered, "a replication filter or binary log filter excludes the table")
	}
	both, differences, err := t.compareDefinitions(ctx)
	if err != nil {
		return err
	}
	t.result.Differences = differences
	switch p, r := both[primary], both[replica]; {
	case p.Kind == "" && r.Kind == "":
		return notCompared(SchemaChanged, "the table was dropped or renamed during the comparison")
	case p.Kind == r.Kind && (p.Engine == memoryEngine || r.Engine == memoryEngine):
		t.result.Differences = nil // the definition was not read
		return notCompared(UnsupportedEngine, "the engine %s stores no durable rows of its own", memoryEngine)
	case p.Kind != kindTable || t.result.HasDataDifference():
		t.finished, t.complete = true, p.Kind != kindTable || r.Kind != kindTable
		return nil
	case !p.hasLocalRows():
		return notCompared(UnsupportedEngine, "the engine %s stores no durable rows of its own", p.Engine)
	}
	t.definitions, t.plan, t.estimatedRows = digestDefinitions(both), planRead(both, info), both[primary].EstimatedRows
	t.scan = newKeyScan(t.plan)
	for _, c := range t.plan.Key {
		t.result.KeyColumns = append(t.result.KeyColumns, c.Name)
	}
	if c := t.checkpoint; c.Definitions == t.definitions && len(c.After) > 0 && len(c.After) == len(t.plan.Key) {
		t.result, t.scan.after = *c.Current, c.After
		t.result.Differences = slices.Clone(t.result.Differences)
		t.run.progress.Rows += t.result.Rows
	}
	t.run.saveCheckpoint(t, checkpointInterval)
	return nil
}

// checkDefinitions returns an error if the plan is outdated.
func (t *tableComparison) checkDefinitions(ctx context.Context) error {
	both, err := t.servers.describe(ctx, t.result.Table, serverStatus{})
	if err == nil && digestDefinitions(both) != t.definitions {
		return errSchemaChanged
	}
	return err
}

func (t *tableComparison) addRows(n int64) {
	t.result.Rows += n
	p := &t.run.progress
	p.Rows, p.Table, p.TableRows, p.TableRowsEstimated = p.Rows+n, t.result.Table, t.result.Rows, t.estimatedRows
	t.run.reportProgress("")
}

func (t *tableComparison) hasEnoughDifferences() bool {
	var rows int64
	for _, d := range t.result.Differences {
		rows += d.Rows
	}
	return len(t.result.Differences) > maxDifferences || rows >= maxDifferentRows || t.run.options.Quick && rows >= sampleSizes[0]
}

func (t *tableComparison) finalResult() TableResult {
	result := t.result
	switch found := len(result.Differences); {
	case found > 0:
		result.Outcome, result.Incomplete = Different, !t.complete || result.Reason != "" || found > maxDifferences
		result.Differences = result.Differences[:min(found, maxDifferences)]
	case result.Reason != "":
		result.Outcome = NotCompared
	case t.complete:
		result.Outcome = Equal
	case result.Rows > 0 && len(t.scan.suspects) == 0:
		result.Outcome = SampleEqual
	default:
		result.Outcome, result.Reason, result.Detail = NotCompared, TimeLimit, "the table did not fit into the limits of a quick comparison: run a full comparison"
	}
	return result
}
