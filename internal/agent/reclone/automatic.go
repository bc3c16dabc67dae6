package reclone

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// MeasureAutomaticReclone returns the size of the largest data on this server and its possible
// donors, plus that of the old data which earlier reclones have kept. It returns an error if a
// reclone without an operator would fail, exceed the limit, or could fill the disk.
func (c *Cloner) MeasureAutomaticReclone(ctx context.Context, limit config.Bytes, facts map[cluster.NodeName]cluster.Fact) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, hostCheckTimeout)
	defer cancel()
	place, err := c.dataDir(ctx)
	if err != nil {
		return 0, err
	}
	own, err := c.checkRecipient(ctx, place, c.readLayout(ctx, place))
	if err != nil {
		return 0, err
	}
	kept, err := place.OldDataBytes()
	if err != nil {
		return 0, err
	}
	var data, redo int64
	include := func(n cluster.NodeName, dataOfNode, redoOfNode int64) error {
		switch data, redo = max(data, dataOfNode), max(redo, redoOfNode); {
		case data+kept > int64(limit):
			return fmt.Errorf("the data of %s and the old data of earlier reclones exceed rejoin.reclone_limit (%s)", n, limit)
		case data+redo > own.FreeBytes/2:
			return fmt.Errorf("a copy of the size of %s would take more than half of the free space in %s", n, place)
		}
		return nil
	}

	// This server comes first, so that a large cluster is not queried again and again.
	if err := include(c.Self, own.CopyBytes, own.RedoBytes); err != nil {
		return 0, err
	}
	if err := c.checkTablesCanBeCopied(ctx); err != nil {
		return 0, err
	}
	primary := c.ClusterRecord().Primary
	if primary == "" {
		return 0, errors.New("the cluster has no primary")
	}
	for _, n := range possibleDonors(c.Self, primary, facts) {
		donor, err := c.measureDonor(ctx, n)
		if err != nil {
			return 0, fmt.Errorf("measure the data of %s: %w", n, err)
		}
		if err := include(n, donor.Bytes, donor.Redo); err != nil {
			return 0, err
		}
	}
	return data + kept, nil
}

// possibleDonors returns the primary and the other running servers whose agents it reaches. The
// donor is chosen only when the reclone begins.
func possibleDonors(self, primary cluster.NodeName, facts map[cluster.NodeName]cluster.Fact) []cluster.NodeName {
	all := []cluster.NodeName{primary}
	for _, n := range facts[primary].Links {
		if n != self && facts[n].Server.State == cluster.ServerUp {
			all = append(all, n)
		}
	}
	return all
}

// measureDonor asks another node for the size of its data. The node's other problems do not matter
// here, because it may not become the donor.
func (c *Cloner) measureDonor(ctx context.Context, n cluster.NodeName) (h hostCheckResult, err error) {
	link := c.Link()
	if link == nil {
		return h, errNoLink
	}
	if err := link.Call(ctx, n, checkPath, checkRequest{IsDonor: true}, &h); err != nil {
		return h, err
	}
	if h.Bytes == 0 {
		return h, fmt.Errorf("its agent reports no size: %s", strings.Join(h.Problems, "; "))
	}
	return h, nil
}

// approveIfAutomatic returns an error if a reclone that no operator has requested must not begin.
func (c *Cloner) approveIfAutomatic(ctx context.Context, s reconcile.Step) error {
	if j := c.ClusterRecord().RejoinOf(c.Self); j != nil && j.By != "" {
		return nil
	}
	if c.retry.Delay > 0 {
		c.reportStep(fmt.Sprintf("waiting %s, because the last attempt failed: %s", c.retry.Delay, c.retry.Cause))
		if !clock.Sleep(ctx, c.retry.Delay) {
			return ctx.Err()
		}
	}
	return c.checkDonorHasAllObjects(ctx, s)
}
