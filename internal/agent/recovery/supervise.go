package recovery

// This file repeats the checks of a recovery until a surviving node serves clients. The operator
// confirmed the recovery while the lost nodes were silent. If they return before it has served,
// they may accept newer writes, so the operator must decide again.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// maxCheckGap is the longest time between two checks during which the lost nodes still count as
// silent. After a longer gap, they must be silent for requiredSilenceDuration again: one probe is
// not enough, because the network of a host that has just booted may not work yet.
const maxCheckGap = 15 * time.Second

// passedCheck says when and in which process the lost nodes last had been silent for long enough.
type passedCheck struct {
	At     time.Time `json:"at"`
	BootID string    `json:"boot_id"`
	PID    int       `json:"pid"`
}

func (m *Manager) newPassedCheck() passedCheck {
	return passedCheck{At: m.opts.Wall(), BootID: m.opts.BootID, PID: os.Getpid()}
}

// isRecent reports whether the lost nodes have been watched without a gap between c and now.
func (c passedCheck) isRecent(now passedCheck) bool {
	age := now.At.Round(0).Sub(c.At) // Go's monotonic time omits a suspension of the host
	return c.BootID == now.BootID && age.Abs() <= maxCheckGap
}

// isValid reports whether the recovery may proceed without another check. A restart in place keeps
// the process ID, so a recovery that is not interrupted does not wait.
func (c passedCheck) isValid(now passedCheck) bool { return c.isRecent(now) && c.PID == now.PID }

// unfinishedRecovery returns the journal of a recovery that has not served clients yet.
func (m *Manager) unfinishedRecovery() (journal, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.journal == nil || m.journal.IsReadmission {
		return journal{}, false
	}
	return *m.journal, true
}

// CheckMayProceed returns an error while an unfinished recovery waits for its checks or for the
// operator.
func (m *Manager) CheckMayProceed() error {
	switch j, isUnfinished := m.unfinishedRecovery(); {
	case !isUnfinished:
	case j.IsCancelled:
		return errors.New("the recovery is being cancelled")
	case len(j.Responding) > 0:
		return errors.New(j.describeSuspension())
	case !j.IgnoresLostNodes && !j.Checked.isValid(m.newPassedCheck()):
		return fmt.Errorf("the recovery was interrupted, and checks for up to %s that the lost nodes are still silent",
			requiredSilenceDuration(m.opts.Config.ProtocolSettings()))
	}
	return nil
}

func (j journal) describeSuspension() string {
	return fmt.Sprintf("the recovery is suspended, because the lost nodes have responded and may have newer writes (%s): "+
		"run `baton recover --cancel` to return to their cluster, or `baton recover --lost %s --continue` to fence them and give up those writes",
		strings.Join(j.Responding, "; "), api.RecoveryRequest{Lost: j.Settings.Recovery.Lost}.ConfirmationText())
}

// checkMayFence returns an error if this node must not tell a lost node its generation yet, because
// that node would fence itself.
func (m *Manager) checkMayFence() error {
	if j, isUnfinished := m.unfinishedRecovery(); isUnfinished && !j.IgnoresLostNodes {
		return fmt.Errorf("the recovery on %s has not finished", m.opts.Config.Node)
	}
	return nil
}

// AdmitStep returns an error if an unfinished recovery does not permit the step now.
func (m *Manager) AdmitStep(kind reconcile.StepKind) error {
	if _, isUnfinished := m.unfinishedRecovery(); !isUnfinished {
		return nil
	}
	switch kind {
	case reconcile.StepGateLease, reconcile.StepBindAddresses:
		return m.CheckMayProceed()
	case reconcile.StepSetWritable:
		if err := m.CheckMayProceed(); err != nil {
			return err
		}
		return m.updateJournal(func(j *journal) { j.MayHaveWritten = true })
	}
	return nil
}

// finishRecovery deletes the journal of a recovery that has served clients.
func (m *Manager) finishRecovery() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isRestarting {
		return errRestarting
	}
	if m.journal == nil {
		return nil
	}
	err := os.Remove(m.journalFile())
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = atomicfile.Sync(m.opts.Config.StateDir())
	}
	if err != nil {
		return fmt.Errorf("delete the journal of the recovery: %w", err)
	}
	m.journal, m.waitingFor = nil, ""
	return nil
}

// finishIfServing finishes the recovery if a node of the new generation serves clients.
func (m *Manager) finishIfServing() {
	j, _ := m.unfinishedRecovery()
	snap, _ := m.opts.Snapshot()
	if j.HasEnteredNewStore && snap.Facts[snap.Record.Primary].Value.ServingEpoch.Generation() == j.Settings.Recovery.Generation {
		m.logFailure(m.finishRecovery())
	}
}

func (m *Manager) logFailure(err error) {
	if err != nil && !errors.Is(err, errRestarting) {
		m.opts.Log.Error("a step of the recovery failed, will retry", "err", err)
	}
}

// whileUnfinished calls step repeatedly until the recovery has finished or ctx is cancelled.
func (m *Manager) whileUnfinished(ctx context.Context, pause time.Duration, step func(journal)) {
	for {
		j, isUnfinished := m.unfinishedRecovery()
		if !isUnfinished || j.IsCancelled {
			return
		}
		step(j)
		if !clock.Sleep(ctx, pause) {
			return
		}
	}
}

// repeatChecks probes the lost nodes until the recovery has finished, and suspends the recovery if
// one of them responds.
func (m *Manager) repeatChecks(ctx context.Context) {
	c := *m.opts.Config
	silentSince, previous := m.opts.Clock.Now(), m.opts.Clock.Now()
	m.whileUnfinished(ctx, time.Second, func(j journal) {
		if j.HasEnteredNewStore && m.hasFinishedElsewhere(ctx, j) {
			m.logFailure(m.finishRecovery())
			return
		}
		if len(j.Responding) > 0 || j.IgnoresLostNodes {
			return
		}
		if m.mayBindVIPs(j) {
			c.Addresses = nil
		}
		check, now := m.newPassedCheck(), m.opts.Clock.Now()
		if now.Sub(previous) > maxCheckGap {
			silentSince = now
		}
		previous = now
		switch responding := findRespondingAddresses(ctx, &c, c.LostNodes); {
		case ctx.Err() != nil:
		case len(responding) > 0:
			m.finishIfServing()
			m.logFailure(m.suspend(slices.Compact(slices.Sorted(slices.Values(responding)))))
		case j.Checked.isRecent(check) || now.Sub(silentSince) >= requiredSilenceDuration(c.ProtocolSettings()):
			m.logFailure(m.updateJournal(func(j *journal) { j.Checked = check }))
		}
	})
}

// mayBindVIPs reports whether a surviving node could answer a probe of the VIPs that starts now.
// Such a node checks for itself that no other host has the VIPs.
func (m *Manager) mayBindVIPs(j journal) bool {
	return j.HasEnteredNewStore || m.CheckMayProceed() == nil
}

// suspend makes the recovery wait for the operator, even if the lost nodes fall silent again.
func (m *Manager) suspend(responding []string) error {
	return m.updateJournal(func(j *journal) {
		if j.IgnoresLostNodes {
			return
		}
		j.Responding = responding
		m.opts.Log.Error("the recovery needs a decision of the operator", "detail", j.describeSuspension())
	})
}

// hasFinishedElsewhere reports whether another surviving node has seen the new generation serve.
func (m *Manager) hasFinishedElsewhere(ctx context.Context, j journal) bool {
	return slices.ContainsFunc(m.otherSurvivors(), func(n cluster.NodeName) bool {
		p, err := m.callSurvivor(ctx, n, decisionRequest{Recovery: j.beginRequest})
		return err == nil && p.HasFinished
	})
}
