package txreport

import (
	"context"
	"errors"
)

// errPartialRow says that the log or the table's description lacks part of a row.
var errPartialRow = errors.New("not known whole")

// RowsToUndo returns the rows that a rewind changes, or why it is not possible. The report and
// the rewind both call it, so they cannot disagree.
func (j Job) RowsToUndo(ctx context.Context) (rows []Touched, inTheWay string, err error) {
	rows, inTheWay, err = j.Touched(ctx, j.UndoLimit)
	switch {
	case inTheWay != "":
		return nil, inTheWay, nil
	case errors.Is(err, ErrTooMany), errors.Is(err, ErrNoKey), errors.Is(err, errPartialRow):
		return nil, errors.Unwrap(err).Error(), nil
	}
	return rows, "", err
}

// tryRows records in the summary what would make a rewind fail.
func (c *collector) tryRows(ctx context.Context) error {
	if c.job.UndoLimit == 0 || c.sum.Undo.InTheWay != "" {
		return nil
	}
	_, inTheWay, err := c.job.RowsToUndo(ctx)
	c.sum.Undo.InTheWay = inTheWay
	return err
}
