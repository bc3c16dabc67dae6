package healthcheck

import (
	"errors"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/hoststat"
)

// builtinChecks lists the built-in health checks in the order in which they run. Package config
// uses the same check names for their configuration keys and defaults.
var builtinChecks = []struct {
	name        string
	primaryOnly bool
	// measure returns the current value. An error other than errNoValue is shown to the operator.
	measure func(measurementRound) (float64, error)
}{
	{name: "cpu", measure: measurementRound.cpuPercent},
	{name: "memory", measure: measurementRound.memoryPercent},
	{name: "disk", measure: measurementRound.diskPercent},
	{name: "disk_latency", measure: measurementRound.diskLatency},
	{name: "latency", primaryOnly: true, measure: measurementRound.writeLatency},
	{name: "connections", primaryOnly: true, measure: measurementRound.connectionPercent},
	{name: "locks", primaryOnly: true, measure: measurementRound.lockWaiterCount},
	{name: "errors", primaryOnly: true, measure: measurementRound.connectionErrorRate},
}

// errNoValue means that a health check has no value in this round, and that the operator need not
// be told. For example, a rate needs two measurements, and an unresponsive server is already
// detected by the server check and the write probe.
var errNoValue = errors.New("the health check has no value yet")

// measurementRound holds the inputs that all health checks share in one round of measurements.
type measurementRound struct {
	*checker
	health     config.Health
	disk       *detect.DiskState               // state of the data directory's disk; nil if not known yet
	serverLoad func() (db.LoadCounters, error) // queries the server at most once per round
}

// previousCounters holds the counter values of the previous round, for the checks that compute a
// rate or an average from two readings.
type previousCounters struct {
	cpu     hoststat.CPUTimes
	disk    hoststat.DiskStats
	diskAt  cluster.Instant // when the disk statistics were read; 0 if they are not valid
	diskDir string          // the directory whose disk was read
	load    db.LoadCounters
	loadAt  cluster.Instant // when the server's load counters were read; 0 if not yet in this epoch
}

func (r measurementRound) cpuPercent() (float64, error) {
	cpu, err := hoststat.ReadCPU()
	if err != nil {
		return 0, err
	}
	percent, ok := cpu.UsagePercent(r.previous.cpu)
	r.previous.cpu = cpu
	if !ok {
		return 0, errNoValue
	}
	return percent, nil
}

func (measurementRound) memoryPercent() (float64, error) { return hoststat.MemoryUsagePercent() }

func (r measurementRound) isDiskKnown() bool { return r.disk != nil && r.disk.Size > 0 }

func (r measurementRound) diskPercent() (float64, error) {
	if !r.isDiskKnown() {
		return 0, errNoValue
	}
	return 100 - float64(r.disk.Free)*100/float64(r.disk.Size), nil
}

// diskLatency returns the latency of the data directory's disk in milliseconds. The kernel may have
// no statistics for the disk, for example on a network file system. The operator is told about that
// only if the check's action is failover.
func (r measurementRound) diskLatency() (float64, error) {
	if !r.isDiskKnown() {
		return 0, errNoValue
	}
	stats, err := r.readDiskStats(r.disk.Dir)
	if err != nil {
		r.previous.diskAt = 0
		if errors.Is(err, hoststat.ErrNoDisk) && r.health.DiskLatency.Action != config.ActionFailover {
			return 0, errNoValue
		}
		return 0, err
	}
	before, now := r.previous, r.clock.Now()
	r.previous.disk, r.previous.diskAt, r.previous.diskDir = stats, now, r.disk.Dir
	if before.diskAt == 0 || before.diskDir != r.disk.Dir {
		return 0, errNoValue
	}
	return float64(stats.AverageLatency(before.disk, now.Sub(before.diskAt))) / float64(time.Millisecond), nil
}

// writeLatency returns the duration of the last write probe in milliseconds.
func (r measurementRound) writeLatency() (float64, error) {
	took := r.host.LastWriteDuration()
	if took <= 0 {
		return 0, errNoValue
	}
	return float64(took.Milliseconds()), nil
}

func (r measurementRound) connectionPercent() (float64, error) {
	load, err := r.serverLoad()
	if err != nil || load.MaxConnections <= 0 {
		return 0, errNoValue
	}
	return float64(load.Connections) * 100 / float64(load.MaxConnections), nil
}

func (r measurementRound) lockWaiterCount() (float64, error) {
	load, err := r.serverLoad()
	if err != nil {
		return 0, errNoValue
	}
	return float64(load.LockWaiters), nil
}

// connectionErrorRate returns the failed connections per minute since the previous measurement.
func (r measurementRound) connectionErrorRate() (float64, error) {
	load, err := r.serverLoad()
	if err != nil {
		return 0, errNoValue
	}
	before, now := r.previous, r.clock.Now()
	r.previous.load, r.previous.loadAt = load, now
	minutes := now.Sub(before.loadAt).Minutes()
	if before.loadAt == 0 || minutes <= 0 || load.FailedConnections < before.load.FailedConnections {
		return 0, errNoValue
	}
	return float64(load.FailedConnections-before.load.FailedConnections) / minutes, nil
}
