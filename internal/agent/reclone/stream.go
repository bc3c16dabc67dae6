package reclone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// donorDataInfo holds the size and GTID state of a donor's data. The recipient requests it before and
// after the copy.
type donorDataInfo struct {
	Bytes  int64  `json:"bytes"`
	Redo   int64  `json:"redo,omitempty"`   // size of the redo log, which Bytes does not include
	Logged string `json:"logged,omitempty"` // the donor's gtid_binlog_state; MariaDB only

	UpgradeInfo datadir.UpgradeInfo `json:"upgrade_info,omitempty"`
	// Obstacles describes the tables that a copy would lack. Agents of earlier versions do not set it.
	Obstacles []string `json:"obstacles,omitempty"`
}

// measureDonorData returns the sizes of a donor's data.
func measureDonorData(place datadir.Dir) (donorDataInfo, error) {
	sizes, err := datadir.MeasureSizes(string(place))
	return donorDataInfo{Bytes: sizes.CopyBytes, Redo: sizes.RedoBytes}, err
}

// checkSpace returns an error if the file system has no room for the copy, a margin of 10 %, and a
// redo log.
func (d donorDataInfo) checkSpace(dir string, free int64) error {
	if need := d.Bytes + d.Bytes/10 + d.Redo; need > free {
		return fmt.Errorf("the copy needs about %d MiB on the file system of %s, but only %d MiB are free: free up disk space",
			need>>20, dir, free>>20)
	}
	return nil
}

// rejoinRequestID identifies the rejoin operation for which a recipient asks the donor for data.
type rejoinRequestID struct {
	ID string `json:"id"`
}

// donorReadyTimeout is how long the donor's server may take to start, for example when all hosts
// boot at the same time.
const donorReadyTimeout = time.Minute

// retryDonorCall repeats a request to the donor until it succeeds or donorReadyTimeout has passed.
func (c *Cloner) retryDonorCall(ctx context.Context, s reconcile.Step, call func(*peer.Link) error) error {
	link := c.Link()
	if link == nil {
		return errNoLink
	}
	for until := time.Now().Add(donorReadyTimeout); ; clock.Sleep(ctx, time.Second) {
		err := call(link)
		if err == nil || ctx.Err() != nil || time.Now().After(until) {
			return err
		}
		c.reportStep(fmt.Sprintf("waiting for %s: %v", s.Node, err))
	}
}

// queryDonor requests the size of the donor's data, waiting for its server if necessary, and checks
// that the copy would be complete and that there is enough disk space.
func (c *Cloner) queryDonor(ctx context.Context, s reconcile.Step, place datadir.Dir,
	info datadir.DirInfo) (d donorDataInfo, err error) {
	if err := c.retryDonorCall(ctx, s, func(link *peer.Link) error {
		return link.Call(ctx, s.Node, statePath, rejoinRequestID{s.RequestID}, &d)
	}); err != nil {
		return d, err
	}
	if len(d.Obstacles) > 0 {
		return d, fmt.Errorf("on %s: %s", s.Node, strings.Join(d.Obstacles, "; "))
	}
	return d, d.checkSpace(string(place), info.FreeBytes)
}

// fetchMariaDBCopy streams a copy of a MariaDB server and prepares it. It returns the GTID state
// that must be set on the copy.
func (c *Cloner) fetchMariaDBCopy(ctx context.Context, s reconcile.Step, dataDir datadir.Dir,
	info datadir.DirInfo) (binlogState string, err error) {
	tool, err := datadir.FindBackupTool(ctx, c.Server().Container, realtime.StartAtNormalPriority, dataDir.StagedCopyPath())
	if err != nil {
		return "", err
	}
	before, err := c.queryDonor(ctx, s, dataDir, info)
	if err != nil {
		return "", err
	}
	if err := dataDir.BeginCopy(info, true); err != nil {
		return "", err
	}
	stream, err := c.Link().Stream(ctx, s.Node, copyPath, rejoinRequestID{s.RequestID})
	if err != nil {
		return "", err
	}
	counted := &countingReader{Reader: stream}
	stop := clock.StartPeriodic(ctx, progressInterval, func() {
		c.reportCopy(counted.n.Load(), before.Bytes, s.Node)
	})
	err = errors.Join(tool.ReceiveBackup(ctx, counted, dataDir.StagedCopyPath()), stream.Close())
	stop()
	if err != nil {
		return "", fmt.Errorf("copy the data of node %s: %w", s.Node, err)
	}
	if err := dataDir.CopyHostFilesToStaging(c.hostFiles()); err != nil { // preparing an encrypted copy needs the key file
		return "", err
	}
	c.reportStep("preparing the copy of " + string(s.Node))
	var position string
	err = runWithStallTimeout(ctx, dataDir.RecloneProgressBytes, func(ctx context.Context) (err error) {
		position, err = tool.PrepareBackup(ctx, dataDir.StagedCopyPath())
		return err
	})
	if err != nil {
		return "", err
	}
	var after donorDataInfo
	if err := c.Link().Call(ctx, s.Node, statePath, rejoinRequestID{s.RequestID}, &after); err != nil {
		return "", err
	}
	// Use the upgrade information from before the copy. If the donor was upgraded during the copy,
	// the older version number makes the recipient run the upgrade too.
	if err := dataDir.StageUpgradeInfo(before.UpgradeInfo); err != nil {
		return "", err
	}
	return gtid.BinlogStateAt(before.Logged, after.Logged, position)
}

// countingReader counts the bytes that are read.
type countingReader struct {
	io.Reader
	n atomic.Int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n.Add(int64(n))
	return n, err
}
