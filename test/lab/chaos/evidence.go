package chaos

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/baton-db/baton/test/lab/chaos/check"
)

// checkHealthyCluster suspends the clients and checks the data and Baton's statements. It returns an
// error if the cluster does not stay healthy, and false if the data is damaged.
func (r *run) checkHealthyCluster(ctx context.Context, st status) (isIntact bool, err error) {
	primary := st.Health.Primary
	r.clients.running.Lock()
	defer r.clients.running.Unlock()
	differences, err := r.awaitNoViolation(ctx, primary, r.compareTables)
	if err == nil && len(differences) == 0 && st.reportsDifference() {
		differences = check.Violationf(check.TrueHealth, "the status says data-differs, but the clients' tables are equal")
	}
	if err != nil {
		return false, err
	}
	r.report(differences)
	if isIntact, err = r.checkPrimary(ctx, primary); err != nil || !isIntact || len(differences) > 0 {
		return false, err
	}
	for _, compare := range []comparison{r.compareConsumers, r.compareEvents} {
		found, err := r.awaitNoViolation(ctx, primary, compare)
		if err != nil {
			return false, err
		}
		r.report(found)
		isIntact = isIntact && len(found) == 0
	}
	return isIntact, nil
}

// A comparison finds the differences from the primary, including those that replication lag causes.
type comparison func(ctx context.Context, primary string) ([]check.Violation, error)

// awaitNoViolation returns the violations that remain after catchUpTimeout. It returns an error unless
// all agents stay ready for the check and report this primary.
func (r *run) awaitNoViolation(ctx context.Context, primary string, compare comparison) ([]check.Violation, error) {
	for end := time.Now().Add(catchUpTimeout); ; pause(ctx, pollInterval) {
		for _, node := range r.lab.Nodes() {
			var st status
			if err := r.baton.get(ctx, node, "/v1/status", &st); err != nil {
				return nil, err
			}
			if !st.isReadyForCheck() || st.Health.Primary != primary {
				return nil, fmt.Errorf("%s disagrees, and reports %v", node, st.Health)
			}
		}
		if found, err := compare(ctx, primary); err != nil || len(found) == 0 || time.Now().After(end) {
			return found, err
		}
	}
}

// checkDegradedCluster checks what it can of a cluster that has not recovered.
func (r *run) checkDegradedCluster(ctx context.Context) {
	r.clients.running.Lock()
	defer r.clients.running.Unlock()
	if last := r.clients.latest(); observeServer(ctx, r.lab, last.Node).IsWritable {
		_, err := r.checkPrimary(ctx, last.Node)
		r.events.Info("degraded cluster checked", "error", err)
	}
}

func (r *run) compareTables(ctx context.Context, primary string) (found []check.Violation, err error) {
	sums := map[string]check.Checksums{}
	for _, node := range r.lab.DataNodes() {
		if sums[node], err = readChecksums(ctx, r.lab, node, r.usersInDoubt()); err != nil {
			return nil, fmt.Errorf("read the tables of %s: %w", node, err)
		}
	}
	return check.Tables(sums, primary), nil
}

// checkPrimary compares the records of the suspended clients with the primary's data and with
// Baton's reports.
func (r *run) checkPrimary(ctx context.Context, primary string) (isIntact bool, err error) {
	data, err := readData(ctx, r.lab, primary)
	if err != nil {
		return false, fmt.Errorf("read the data of %s: %w", primary, err)
	}
	writes := r.clients.records()
	data.AddAccountStatements(writes)
	lost := check.FindLost(writes, data)
	r.result.Lost = len(lost)
	damage := slices.Concat(check.Losses(lost, r.faults), check.Writers(writes, data), check.Rows(writes, data))
	r.report(damage)
	for _, node := range r.lab.DataNodes() {
		if _, err := r.checkLostReports(ctx, node); err != nil {
			return false, err
		}
	}

	var changes []check.Change
	if err := r.baton.get(ctx, primary, "/v1/history", &changes); err != nil {
		return false, err
	}
	changes = slices.DeleteFunc(changes, func(c check.Change) bool { return c.Epoch <= r.checkedEpoch || c.From == "" })
	newlyLost := slices.DeleteFunc(lost, func(w check.Write) bool { return r.checkedLosses[w.ID] })
	r.report(check.HistoryVerdict(newlyLost, changes))
	r.report(check.Outages(changes, writes, r.faults))
	for _, w := range newlyLost {
		r.checkedLosses[w.ID] = true
		r.events.Info("acknowledged write lost", "write", w.String())
	}
	for _, c := range changes {
		r.checkedEpoch = max(r.checkedEpoch, c.Epoch)
	}
	r.result.PrimaryChanges += len(changes)
	return len(damage) == 0, nil
}

// checkLostReports checks the node's new reports of lost transactions, and returns all its reports.
func (r *run) checkLostReports(ctx context.Context, node string) (all []lostSummary, err error) {
	if err := r.baton.get(ctx, node, "/v1/lost", &all); err != nil {
		return nil, err
	}
	for _, summary := range all {
		if r.checkedReports[summary] {
			continue
		}
		var report check.LostReport
		if err := r.baton.get(ctx, node, "/v1/lost/"+url.PathEscape(summary.Name)+"/transactions", &report); err != nil {
			return nil, err
		}
		r.checkedReports[summary] = true
		r.reported.Add(report)
		r.result.LostReports++
		r.events.Info("lost transactions reported", "node", node, "report", summary)
		r.report(check.ReportVerdict(r.clients.records(), report))
	}
	return all, nil
}

func (r *run) checkFreeSpace() {
	for _, node := range r.lab.Nodes() {
		free, err := r.lab.DataDirs.FreeStateSpace(node)
		if err != nil {
			r.result.Error = err.Error()
			return
		}
		r.events.Info("free space in data_dir", "node", node, "mib", free>>20)
		r.report(check.FreeSpace(node, int(free>>20)))
	}
}

// sampleUsage records the memory and descriptors of the running agents.
func (r *run) sampleUsage() {
	for _, node := range r.lab.Nodes() {
		p, processErr := r.lab.Agents.Process(node)
		usage, usageErr := p.ReadUsage()
		descriptors, err := p.CountDescriptors()
		if processErr == nil && usageErr == nil && err == nil {
			r.result.Usage = append(r.result.Usage, check.Usage{Node: node, PID: p.PID, Second: int(time.Since(r.start).Seconds()),
				ResidentKiB: int(usage.Resident >> 10), Descriptors: descriptors})
		}
	}
}
