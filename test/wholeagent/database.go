package wholeagent

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/drain"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
)

// database implements db.Server. The server has no user tables, scheduled events or log files.
type database struct {
	db.Server // nil, so that a call of another method panics
	p         *process
}

// query runs a statement that has no effect and returns no rows.
func (p *process) query(ctx context.Context) error {
	_, err := queryValue(ctx, p, func() (none struct{}) { return none })
	return err
}

// queryValue runs a statement whose result comes from the model.
func queryValue[T any](ctx context.Context, p *process, value func() T) (T, error) {
	return call(ctx, p, statementCalls, func(ctx context.Context) (none T, _ error) {
		if _, err := p.model.Database.Session(ctx); err != nil {
			return none, err
		}
		return value(), nil
	})
}

func (d database) Observe(ctx context.Context) (db.Observation, error) {
	return call(ctx, d.p, statusCalls, func(ctx context.Context) (db.Observation, error) {
		o, err := d.p.model.Observe(ctx)
		if err != nil {
			return db.Observation{}, err
		}
		o.Server.State, o.History.DataDir = cluster.ServerUp, d.p.h.dataDir()
		if source := d.p.w.hostByName(o.Server.Replica.Source); source != nil {
			o.Server.Replica.Host, o.Server.Replica.User = source.address.String(), d.p.config.Server.Replication.User
		}
		return o, nil
	})
}

func (h *host) dataDir() string { return fmt.Sprint(h.dir, "/mysql", h.State().DataDirID) }

func (d database) WriteProbe(ctx context.Context) db.ProbeResult {
	began := time.Now()
	var hasWritten atomic.Bool
	err := d.p.run(ctx, writeCalls, func(ctx context.Context) error {
		if s := d.p.h.State(); d.p.h.isListening() && !s.IsWritable {
			if s.IsDiskFull && !s.IsReadOnly {
				return syscall.ENOSPC
			}
			return db.ErrReadOnly
		}
		hasWritten.Store(true)
		return d.p.model.Write(ctx)
	})
	verdict := probeVerdict(err)
	if s := read(d.p.w, d.p.h.State); verdict == db.VerdictTimeout && hasWritten.Load() && s.IsWritable && s.WaitingCommits > 0 {
		verdict = db.VerdictAckWait
	}
	return db.ProbeResult{Verdict: verdict, Duration: time.Since(began)}
}

func (d database) ReadProbe(ctx context.Context) db.ProbeResult {
	return db.ProbeResult{Verdict: probeVerdict(d.p.query(ctx))}
}

func probeVerdict(err error) db.ProbeOutcome {
	switch {
	case err == nil:
		return db.VerdictOK
	case errors.Is(err, db.ErrReadOnly):
		return db.VerdictReadOnly
	case errors.Is(err, syscall.ENOSPC):
		return db.VerdictDiskFull
	case errors.Is(err, errLoginRefused):
		return db.VerdictDenied
	case errors.Is(err, context.DeadlineExceeded):
		return db.VerdictTimeout
	}
	return db.VerdictConnectionLost
}

func (d database) Session(ctx context.Context) (db.Session, error) {
	s, err := call(ctx, d.p, statementCalls, d.p.model.Database.Session)
	if err != nil {
		return nil, err
	}
	return session{s, d.p}, nil
}

func (d database) StopWaitingForAcks(ctx context.Context) error {
	return d.p.change(ctx, statementCalls, d.p.model.Database.StopWaitingForAcks)
}

func (d database) WriteEpochMarker(ctx context.Context, e cluster.Epoch, n cluster.NodeName) error {
	return d.p.change(ctx, writeCalls, func(ctx context.Context) error { return d.p.model.Database.WriteEpochMarker(ctx, e, n) })
}

func (d database) EnsureSchema(ctx context.Context) error { return d.p.query(ctx) }

func (d database) CheckCanStopWaitingForAcks(ctx context.Context) error { return d.p.query(ctx) }

func (d database) FlushHostCache(ctx context.Context) error { return d.p.query(ctx) }

func (d database) CheckAgentLogin(ctx context.Context) error { return d.p.query(ctx) }

func (d database) CheckWriterLogin(ctx context.Context) error { return d.p.query(ctx) }

func (d database) ReadAccounts(ctx context.Context, _, _ []string) (none db.AccountReport, _ error) {
	return none, d.p.query(ctx)
}

func (d database) CheckSourceLogin(ctx context.Context, _ db.Source) error { return d.p.query(ctx) }

func (d database) ErrorLog(ctx context.Context) (none string, _ error) { return none, d.p.query(ctx) }

func (d database) InspectIsolation(ctx context.Context) (none cluster.Isolation, _ error) {
	return none, d.p.query(ctx)
}

func (d database) HasUserRows(ctx context.Context) (none bool, _ error) { return none, d.p.query(ctx) }

func (d database) IsEmpty(ctx context.Context, _ ...string) (none bool, _ error) {
	return none, d.p.query(ctx)
}

func (d database) AdditionalPorts(ctx context.Context) ([]uint16, error) {
	return queryValue(ctx, d.p, func() []uint16 {
		if d.p.config.Server.Flavor != flavor.MySQL {
			return nil
		}
		return []uint16{xProtocolPort}
	})
}

func (d database) LoadCounters(ctx context.Context) (db.LoadCounters, error) {
	return queryValue(ctx, d.p, func() db.LoadCounters {
		return db.LoadCounters{Connections: min(d.p.h.clients.count, maxConnections), MaxConnections: maxConnections}
	})
}

func (d database) ListReplicas(ctx context.Context) (none db.ConnectedReplicas, _ error) {
	return none, d.p.query(ctx)
}

func (d database) ListBinlogStreams(ctx context.Context) (none []db.BinlogStream, _ error) {
	return none, d.p.query(ctx)
}

func (d database) CheckAccounts(ctx context.Context) (none []db.PrivilegeProblem, _ error) {
	return none, d.p.query(ctx)
}

func (d database) SaveScheduledEventStates(ctx context.Context) (none bool, _ error) {
	return none, d.p.query(ctx)
}

func (d database) ListUnknownEvents(ctx context.Context) ([]string, error) {
	return nil, d.p.query(ctx)
}

func (d database) ApplierWork(ctx context.Context) (db.UncommittedApplierWork, error) {
	return queryValue(ctx, d.p, func() db.UncommittedApplierWork {
		return db.UncommittedApplierWork{Rows: d.p.h.ApplierRows()}
	})
}

func (d database) Activity(ctx context.Context) (db.ServerActivity, error) {
	return queryValue(ctx, d.p, func() db.ServerActivity {
		if rows := d.p.h.ApplierRows(); rows > 0 {
			return db.ServerActivity{Rows: map[string]uint64{"applier": rows}}
		}
		return db.ServerActivity{}
	})
}

func (d database) SessionStates(ctx context.Context) (none []drain.Session, _ error) {
	return none, d.p.query(ctx)
}

func (d database) ListBlockingSessions(ctx context.Context, _ time.Duration, _ bool) (none db.BlockingSessions, _ error) {
	return none, d.p.query(ctx)
}

func (d database) FindLockHolders(ctx context.Context, _ time.Duration) (none db.LockHolders, _ error) {
	return none, d.p.query(ctx)
}

func (d database) Certificates(ctx context.Context) (none []*x509.Certificate, _ error) {
	return none, d.p.query(ctx)
}

func (d database) TLSFiles(ctx context.Context) (none cluster.ChannelTLS, _ error) {
	return none, d.p.query(ctx)
}

func (d database) SetCommitDelay(ctx context.Context, _ time.Duration) error { return d.p.query(ctx) }

func (database) RestoreSettings(context.Context) error { return nil }
func (database) Close() error                          { return nil }

func (database) Identify(context.Context) (db.Identity, error)                { return db.Identity{}, errNotModelled }
func (database) BinaryLogs(context.Context) ([]string, error)                 { return nil, errNotModelled }
func (database) WithSnapshot(context.Context, func(db.QueryFunc) error) error { return errNotModelled }

func (database) ReadFileLayout(context.Context) (map[string]string, error) {
	return nil, errNotModelled
}
func (database) FindCopyObstacles(context.Context) ([]string, error) { return nil, errNotModelled }
func (database) ListUserObjects(context.Context, ...string) ([]string, error) {
	return nil, errNotModelled
}
