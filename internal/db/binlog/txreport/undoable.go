package txreport

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/core/gtid"
)

// errPartialRow means that part of a row is missing from the log or from the table definition.
var errPartialRow = errors.New("not completely known")

// UndoPlan describes the work of a rewind, which undoes the errant transactions.
type UndoPlan struct {
	UndoInfo
	Rows  []ChangedRow
	Later gtid.Set // the transactions that follow the first errant one and are kept
}

// PlanUndo returns the rows that a rewind would change, or the reason why a rewind is not possible.
// The report and the rewind both call PlanUndo, so they cannot disagree.
func (j ReportJob) PlanUndo(ctx context.Context) (UndoPlan, error) {
	r := newRowTracker(j.MaxUndoRows)
	c, err := j.readChanges(ctx, r)
	plan := UndoPlan{UndoInfo: c.summary.UndoInfo}
	if err == nil {
		plan.Rows, plan.Later = r.finishRows(), c.later.gtids
	}
	switch {
	case plan.Blocker != "":
	case errors.Is(err, ErrTooManyRows), errors.Is(err, ErrNoPrimaryKey), errors.Is(err, errPartialRow):
		plan.Blocker = errors.Unwrap(err).Error()
	default:
		return plan, err
	}
	return plan, nil
}

// checkRowsUndoable records in the summary why a rewind would fail, if it would.
func (c *transactionCollector) checkRowsUndoable(ctx context.Context) error {
	if c.job.MaxUndoRows == 0 || !c.hasRows || c.summary.UndoInfo.Blocker != "" {
		return nil
	}
	plan, err := c.job.PlanUndo(ctx)
	c.summary.UndoInfo.Blocker = plan.Blocker
	return err
}
