package txreport

import (
	"context"
	"errors"
)

// errPartialRow means that part of a row is missing from the log or from the table definition.
var errPartialRow = errors.New("not completely known")

// RowsToUndo returns the rows that undoing the errant transactions (a rewind) would change, or the
// reason why a rewind is not possible. The report and the rewind both call RowsToUndo, so they
// cannot disagree.
func (j ReportJob) RowsToUndo(ctx context.Context) (rows []ChangedRow, cannotUndoReason string, err error) {
	rows, cannotUndoReason, err = j.ChangedRows(ctx, j.MaxUndoRows)
	switch {
	case cannotUndoReason != "":
		return nil, cannotUndoReason, nil
	case errors.Is(err, ErrTooManyRows), errors.Is(err, ErrNoPrimaryKey), errors.Is(err, errPartialRow):
		return nil, errors.Unwrap(err).Error(), nil
	}
	return rows, "", err
}

// checkRowsUndoable records in the summary why a rewind would fail, if it would.
func (c *transactionCollector) checkRowsUndoable(ctx context.Context) error {
	if c.job.MaxUndoRows == 0 || c.summary.UndoInfo.Blocker != "" {
		return nil
	}
	_, blocker, err := c.job.RowsToUndo(ctx)
	c.summary.UndoInfo.Blocker = blocker
	return err
}
