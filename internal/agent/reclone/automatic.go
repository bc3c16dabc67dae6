package reclone

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// MeasureAutomaticReclone returns the size of this server's data plus that of the old data which
// earlier reclones have kept. It returns an error if a reclone without an operator would fail or
// could fill the disk. This server's own data stands in for the donor's, which is not chosen yet.
func (c *Cloner) MeasureAutomaticReclone(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, hostCheckTimeout)
	defer cancel()
	place, err := c.dataDir(ctx)
	if err != nil {
		return 0, err
	}
	info, err := c.checkRecipient(ctx, place, c.readLayout(ctx, place))
	if err != nil {
		return 0, err
	}
	obstacles, err := c.Database.FindCopyObstacles(ctx)
	if err != nil {
		return 0, err
	}
	if len(obstacles) > 0 {
		return 0, errors.New(strings.Join(obstacles, "; "))
	}
	data, err := measureDonorData(place)
	if err != nil {
		return 0, err
	}
	if data.Bytes+data.Redo > info.FreeBytes/2 {
		return 0, fmt.Errorf("a copy would take more than half of the free space in %s", place)
	}
	kept, err := place.OldDataBytes()
	if err != nil {
		return 0, err
	}
	return data.Bytes + kept, nil
}
