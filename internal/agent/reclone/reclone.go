// Package reclone replaces the data of a host's server with a copy of another server's data, and
// serves such copies as a donor. The copy is complete before the old data is touched, and a
// restarted agent resumes where the previous one stopped.
package reclone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// Cloner replaces the data of this host's server with a copy from a donor, and acts as the donor
// for other nodes.
type Cloner struct {
	Self          cluster.NodeName
	Server        func() config.Server       // returns the current server configuration
	Login         func() datadir.BackupLogin // returns the login for the backup tool, with the current password
	StateDir      string                     // the agent's state directory
	LastDataDir   func() string              // returns the data directory with which the server last ran, or ""
	LastBinlog    func() string              // returns a binary log of the server's last run, or ""
	OwnFact       func() cluster.Fact        // returns this node's published state
	Database      db.Server
	Link          func() *peer.Link // returns the connection to the other agents; nil without certificates
	Source        func(cluster.NodeName) db.Source
	ClusterRecord func() cluster.Record // returns the latest cluster record that the main loop has acted on
	RateLimit     func() int64          // rate limit of a copy in bytes per second; 0 means none
	StartServer   func(context.Context) error
	StopServer    func(context.Context) error
	Log           *slog.Logger

	ReportProgress      func(text string, copying cluster.CopyProgress)
	SetUnfinishedReason func(string) // reports why the server's data is incomplete; "" if it is complete

	// ListUnacknowledgedObjects returns the objects that unacknowledged errant transactions have created.
	ListUnacknowledgedObjects func(context.Context) ([]string, error)
	// ListLoggedSince returns the oldest of the given transactions, and all that the server has logged after it.
	ListLoggedSince func(context.Context, gtid.Set) (gtid.Set, error)

	retry retryDelay // only Run uses it
}

func (c *Cloner) journal() datadir.RecloneJournal {
	return datadir.RecloneJournal(filepath.Join(c.StateDir, "reclone.json"))
}

func (c *Cloner) hostFiles() datadir.HostFilePatterns { return c.Server().KeepFiles }

// Agent-to-agent request paths for a reclone.
const (
	checkPath   = "reclone/look"
	statePath   = "reclone/state"
	copyPath    = "reclone/copy"
	objectsPath = "reclone/objects"
	loginPath   = "reclone/maintenance-login"
)

const (
	serverReadyTimeout = 5 * time.Minute // how long a server may take to respond after its start and crash recovery
	hostCheckTimeout   = 10 * time.Second
	progressInterval   = 2 * time.Second // time between two progress reports of a copy
)

// dataDir returns the server's data directory, as reported by the running server or else from the
// configuration.
func (c *Cloner) dataDir(ctx context.Context) (datadir.Dir, error) {
	configured := strings.TrimRight(c.Server().DataDir, "/")
	query, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	id, err := c.Database.Identify(query)
	actual := strings.TrimRight(id.DataDir, "/")
	switch {
	case err == nil && configured != "" && datadir.Resolve(actual) != datadir.Resolve(configured):
		return "", fmt.Errorf("the server reports its data directory as %s, but the configuration has %s (server.datadir): correct the wrong one", actual, configured)
	case err == nil && actual != "":
		return datadir.Resolve(actual), nil
	case configured == "":
		return c.findDataDirOfStoppedServer(ctx)
	}
	return datadir.Resolve(configured), nil
}

// Run reclones this host's server. It fetches a complete copy into a directory next to the current
// data, and only then swaps the copy and the data. If the swap happened before an agent restart,
// Run continues with the steps after it.
func (c *Cloner) Run(ctx context.Context, s reconcile.Step) (detail string, err error) {
	c.loadRetryDelay()
	defer func() { c.updateRetryDelay(ctx, err) }()
	at, err := c.journal().Load()
	if err != nil {
		return "", err
	}
	if at.IsDataDirUnmounted() {
		return "", errors.New(describeUnmountedDataDir(at))
	}
	if at.ID != "" && at.Dir.IsDataSwapIncomplete() {
		if err := c.StopServer(ctx); err != nil {
			return "", err
		}
		if err := at.Dir.FinishDataSwap(at.ReplacedDataPath()); err != nil {
			return "", err
		}
	}
	if !at.IsCopyInstalled() || at.ID != s.RequestID {
		if err := c.approveIfAutomatic(ctx, s); err != nil {
			return "", err
		}
		if at, err = c.fetchCopy(ctx, s, at); err != nil {
			return "", err
		}
	}

	// The remaining steps must not be interrupted, so they ignore cancellation.
	ctx = context.WithoutCancel(ctx)
	if err := c.installCopy(ctx, at); err != nil {
		return "", err
	}
	if err := c.startServerWithClonedData(ctx, at); err != nil {
		if undoErr := c.restoreOldData(ctx, at); undoErr != nil {
			return "", errors.Join(err, undoErr)
		}
		return "", fmt.Errorf("the server did not start with the copied data, and the old data was restored: %w", err)
	}
	note := c.repairMaintenanceLogin(ctx, s)
	if err := errors.Join(at.Dir.RemoveCopyMarker(), c.journal().Clear()); err != nil {
		return "", err
	}
	c.SetUnfinishedReason("")
	return c.cleanUpOldData(at) + note, nil
}

// RecoverAtStartup checks at agent startup whether a reclone was interrupted. If the server's data is
// therefore not usable, it returns the reason to keep the node out of service. It also completes an
// interrupted swap of the data inside a mount point, and removes a copy that was never installed.
func (c *Cloner) RecoverAtStartup() (holdReason string) {
	at, err := c.journal().Load()
	if err == nil && at.ID != "" {
		err = at.Dir.FinishDataSwap(at.ReplacedDataPath())
	}
	switch {
	case err != nil:
		return err.Error()
	case at.IsDataDirUnmounted():
		return describeUnmountedDataDir(at)
	case at.HasUnusableCopy():
		return c.describeUnfinishedClone(at)
	case at.ID != "":
		if err := errors.Join(at.Dir.RemoveStaging(), c.journal().Clear()); err != nil {
			c.Log.Warn("failed to remove an incomplete copy of the data", "err", err)
		}
	}
	return ""
}

func describeUnmountedDataDir(at datadir.RecloneState) string {
	return fmt.Sprintf("a reclone was interrupted, and %s is not mounted: mount it and restart the agent", at.Dir)
}

func (c *Cloner) describeUnfinishedClone(at datadir.RecloneState) string {
	return fmt.Sprintf("its data is a copy of %s's that is not finished: `baton rejoin %s --reclone` makes a new one",
		at.Donor, c.Self)
}

// fetchCopy fetches a complete copy of the donor's data into a directory next to the current data.
// It records the attempt in the reclone journal before it writes any data.
func (c *Cloner) fetchCopy(ctx context.Context, s reconcile.Step, before datadir.RecloneState) (at datadir.RecloneState, err error) {
	place, err := c.dataDir(ctx)
	if err != nil {
		return at, err
	}
	layout := c.readLayout(ctx, place)
	info, err := c.checkRecipient(ctx, place, layout)
	if err != nil {
		return at, err
	}
	at = datadir.RecloneState{ID: s.RequestID, Dir: place, Donor: string(s.Node), OldDataPath: place.OldDataPath(time.Now()),
		ExternalLogs: place.FindExternalLogs(layout)}
	at.BinlogBase, at.Errant = c.findBinlogsToKeep(ctx, place, layout)
	if before.HasUnusableCopy() {
		at.BinlogBase, at.Errant = cmp.Or(before.BinlogBase, at.BinlogBase), before.Errant
		at.OldDataPath, at.UnfinishedCopyPath = before.OldDataPath, at.OldDataPath // the current data is an unfinished copy, not the original
		at.ExternalLogs = append(at.ExternalLogs, before.ExternalLogs...)
	} else if err := c.journal().Save(at); err != nil {
		return at, err
	}

	defer func() {
		if err == nil {
			return
		}
		if err = errors.Join(err, place.RemoveStaging()); !before.HasUnusableCopy() {
			err = errors.Join(err, c.journal().Clear())
		}
	}()

	if c.Server().Flavor == flavor.MySQL {
		err = c.fetchMySQLCopy(ctx, s, place, info)
	} else {
		at.BinlogState, err = c.fetchMariaDBCopy(ctx, s, place, info)
	}
	if err != nil {
		return at, err
	}
	if err := place.StageLogDirs(layout); err != nil {
		return at, err
	}
	c.reportStep("copied the data of " + string(s.Node) + ", syncing it to disk")
	if err := place.FinalizeCopy(info, c.hostFiles(), s.RequestID); err != nil {
		return at, err
	}
	if err := ctx.Err(); err != nil {
		return at, err
	}
	if r := c.ClusterRecord(); r.RejoinOf(c.Self) == nil || r.Rejoin.ID != s.RequestID || r.MayElectionNeedDataOf(c.Self) {
		return at, errors.New("the cluster record changed during the copy: this server's data must not be replaced")
	}
	return at, nil
}

// checkRecipient returns an error if this host cannot receive a copy.
func (c *Cloner) checkRecipient(ctx context.Context, place datadir.Dir, layout datadir.Layout) (datadir.DirInfo, error) {
	switch {
	case len(c.Server().Start) == 0:
		return datadir.DirInfo{}, fmt.Errorf("the configuration of %s has no command to start its server: set server.start, such as [systemctl, start, mariadb]", c.Self)
	case len(c.Server().Stop) == 0:
		return datadir.DirInfo{}, fmt.Errorf("the configuration of %s has no command to stop its server: set server.stop, such as [systemctl, stop, mariadb]", c.Self)
	}
	if err := c.checkTools(ctx, place, false); err != nil {
		return datadir.DirInfo{}, fmt.Errorf("on %s: %w", c.Self, err)
	}
	info, err := place.Inspect()
	return info, errors.Join(err, place.CheckLayout(layout))
}

// checkTools returns an error if a tool for copying the data is missing. MariaDB needs external
// backup programs, and MySQL needs the clone plugin. A MySQL donor must also be running. If a MySQL
// recipient's own server cannot fetch the copy, the program for starting a temporary server must
// exist.
func (c *Cloner) checkTools(ctx context.Context, place datadir.Dir, isDonor bool) error {
	if c.Server().Flavor != flavor.MySQL {
		_, err := datadir.FindBackupTool(ctx, c.Server().Container, realtime.StartAtNormalPriority)
		return err
	}
	server, can := c.Database.(db.Cloner)
	if !can {
		return errors.New("this server does not support cloning")
	}
	query, cancel := context.WithTimeout(ctx, hostCheckTimeout)
	defer cancel()
	if isDonor {
		if _, err := c.Database.Identify(query); err != nil {
			return fmt.Errorf("a MySQL donor must be running: %w", err)
		}
	} else if !c.canCloneLocally(query, place) {
		program, err := c.serverProgram(ctx)
		if err != nil || c.Server().Container != "" {
			return err
		}
		if _, err := exec.LookPath(program[0]); err != nil {
			return fmt.Errorf("the server is down or its data directory is a mount point, and the program %s that would be started to fetch the copy is not found: name it in server.program, such as [/usr/sbin/mysqld, --defaults-file=/etc/mysql/my.cnf]: %w", program[0], err)
		}
		return nil
	}
	return server.CheckClonePlugin(query)
}

func (c *Cloner) reportStep(text string) { c.ReportProgress(text, cluster.CopyProgress{}) }

// reportCopy reports whole MiB, because the node publishes its state after every change.
func (c *Cloner) reportCopy(copied, total int64, donor cluster.NodeName) {
	p := cluster.CopyProgress{Copied: copied >> 20 << 20, Total: total >> 20 << 20, Donor: donor}
	c.ReportProgress(p.String(), p)
}
