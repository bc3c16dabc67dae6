package verify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/compare"
)

// evidence says what a comparison proves about each table.
type evidence struct {
	results map[compare.TableName]compare.TableResult
	isQuick bool
	// isExhaustive means that a table without a result was dropped or is in verify.exclude. If it
	// was renamed, all its rows were compared under the new name.
	isExhaustive bool
}

func newEvidence(scope api.VerificationScope, report compare.Report) evidence {
	e := evidence{results: map[compare.TableName]compare.TableResult{}, isQuick: scope.Quick,
		isExhaustive: report.Finished && scope.IsFull() && !slices.ContainsFunc(report.Tables, isTemporarilyNotCompared)}
	for _, t := range report.Tables {
		e.results[t.Table] = t
	}
	return e
}

// provesEqual reports whether both servers have the same rows in the table. A sample is no proof.
func (e evidence) provesEqual(name compare.TableName) bool {
	t, ok := e.results[name]
	if !ok {
		return e.isExhaustive
	}
	return t.Outcome == compare.Equal || t.Outcome == compare.Different && !t.HasDataDifference() && !t.Incomplete && !e.isQuick
}

func nameOf(d api.UnresolvedDifference) compare.TableName {
	return compare.TableName{Schema: d.Table.Schema, Name: d.Table.Name}
}

// updateUnresolved returns a replica's unresolved differences after the comparison r.
//
// A new primary can lack the same rows as this replica. So only a comparison that an operator has
// requested resolves a difference from an earlier primary.
func updateUnresolved(known []api.UnresolvedDifference, r api.NodeVerification, report compare.Report) []api.UnresolvedDifference {
	e := newEvidence(r.Scope, report)
	next := slices.DeleteFunc(slices.Clone(known), func(d api.UnresolvedDifference) bool {
		isResolved := e.provesEqual(nameOf(d)) && (d.Primary == r.Primary || r.Trigger == api.TriggerOperator)
		return isResolved || e.results[nameOf(d)].HasDataDifference()
	})
	for _, t := range report.Tables {
		if t.HasDataDifference() {
			next = append(next, api.UnresolvedDifference{Primary: r.Primary, At: r.StartedAt, Table: tableToAPI(t)})
		}
	}
	slices.SortFunc(next, func(a, b api.UnresolvedDifference) int {
		return cmp.Or(cmp.Compare(a.Table.Schema, b.Table.Schema), cmp.Compare(a.Table.Name, b.Table.Name))
	})
	return next
}

// resolveAsPrimary removes differences that this primary had as a replica, because a replica has
// found the tables equal. Only the node from which a table differed counts, unless that node has
// left the cluster: another replica can lack the same rows as this server.
func (v *Verifier) resolveAsPrimary(replica cluster.NodeName, equal []compare.TableName) {
	v.mu.Lock()
	defer v.mu.Unlock()
	view := v.view.Load()
	if view.primary != v.opts.Self || len(v.state.Unresolved) == 0 {
		return
	}
	v.state.Unresolved = slices.DeleteFunc(slices.Clone(v.state.Unresolved), func(d api.UnresolvedDifference) bool {
		return (d.Primary == replica || !view.isMember(d.Primary)) && slices.Contains(equal, nameOf(d))
	})
	if len(v.state.Unresolved) == 0 {
		v.state.Summary = cluster.DataVerification{}
		clear(v.state.Runs)
	}
	v.commit()
}

// describeDifferences returns the message of the condition DataDiffers, or "". It has no key
// values, because logs and notifications repeat it.
func describeDifferences(all []api.UnresolvedDifference) string {
	if len(all) == 0 {
		return ""
	}
	const maxNames = 3
	var names []string
	var others []cluster.NodeName
	for i, d := range all {
		if i < maxNames {
			names = append(names, fmt.Sprintf("%q", nameOf(d)))
		}
		if !slices.Contains(others, d.Primary) {
			others = append(others, d.Primary)
		}
	}
	if len(all) > maxNames {
		names = append(names, fmt.Sprintf("… (%d)", len(all)))
	}
	return fmt.Sprintf("its data differs from that of %s in %s", cluster.JoinNames(others), strings.Join(names, ", "))
}
