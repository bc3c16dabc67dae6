package topology

import (
	"fmt"
	"slices"
)

// GTIDSettings holds MySQL's variables enforce_gtid_consistency and gtid_mode.
type GTIDSettings struct {
	Consistency string `json:"consistency"`
	Mode        string `json:"mode"`
}

// GTIDStages returns the settings of MySQL's online procedure. All servers must reach one stage before
// any server enters the next.
func GTIDStages() []GTIDSettings {
	return []GTIDSettings{{"ON", "OFF"}, {"ON", "OFF_PERMISSIVE"}, {"ON", "ON_PERMISSIVE"}, {"ON", "ON"}}
}

// HasReached reports whether a server with these settings has completed one of GTIDStages.
func (g GTIDSettings) HasReached(stage GTIDSettings) bool { return g.Advance(stage) == g }

// Advance returns the settings after one of GTIDStages. It never lowers gtid_mode.
func (g GTIDSettings) Advance(stage GTIDSettings) GTIDSettings {
	g.Consistency = stage.Consistency
	if stages := GTIDStages(); slices.Index(stages, g) < slices.Index(stages, stage) {
		return stage
	}
	return g
}

// LacksGTIDs reports whether the server is a MySQL whose gtid_mode is not ON.
func (s Server) LacksGTIDs() bool { return s.GTIDs.Mode != "" && s.GTIDs.Mode != "ON" }

// CheckGTIDChange returns what prevents Baton from enabling GTIDs online. A server that does not take
// part in every stage can no longer replicate.
func (all Servers) CheckGTIDChange() []Problem {
	found := all.CheckChannels()
	for _, s := range all {
		outside := all.describeUnknownReplicas(s)
		for _, c := range s.Channels {
			if all.SourceOf(c) == nil {
				outside = append(outside, describeUnknownSource(c))
			}
		}
		for _, what := range outside {
			found = append(found, s.problem(what+", and whose replication would stop",
				"make that server a node, or disconnect it permanently; or run these steps yourself, each on all servers before the next: "+
					"SET GLOBAL enforce_gtid_consistency = WARN, then ON; SET GLOBAL gtid_mode = OFF_PERMISSIVE, then ON_PERMISSIVE; "+
					"wait for all replicas; SET GLOBAL gtid_mode = ON (docs/start/migration.md#enable-gtids-manually)"))
		}
	}
	return found
}

// ViolationEvidence is what a server has recorded about statements that violate GTID consistency.
type ViolationEvidence struct {
	// Count grows with every violation. It is valid only if HasCount is set.
	Count    uint64 `json:"count"`
	HasCount bool   `json:"has_count"`
	// Warnings maps the normalized text of each statement that may write to its number of warnings.
	// It is valid only if HasWarnings is set.
	Warnings    map[string]uint64 `json:"warnings,omitempty"`
	HasWarnings bool              `json:"has_warnings"`
}

// CheckConsistency reports the violations of GTID consistency on s between two readings.
func (s Server) CheckConsistency(before, after ViolationEvidence) []Problem {
	var statements []string
	for text, count := range after.Warnings {
		if count > before.Warnings[text] {
			statements = append(statements, text)
		}
	}
	slices.Sort(statements)
	suspects := ""
	if len(statements) > 0 {
		suspects = fmt.Sprintf("; these statements caused warnings: %q", statements[:min(len(statements), 10)])
	}
	const skip = "search its error log for \"violates GTID consistency\" while enforce_gtid_consistency is WARN; if there is no entry, pass --watch 0"
	switch hasCount := before.HasCount && after.HasCount; {
	case hasCount && after.Count > before.Count:
		return []Problem{s.problem("statements violate GTID consistency, and would fail with GTIDs"+suspects,
			"split CREATE TABLE ... SELECT, create temporary tables outside transactions, and do not change InnoDB and MyISAM tables in one transaction")}
	case hasCount && after.Count < before.Count:
		return []Problem{s.problem("its error log or statistics were reset, so a violation of GTID consistency may be missing", "run the command again")}
	case hasCount:
	case !before.HasWarnings || !after.HasWarnings:
		return []Problem{s.problem("neither performance_schema nor an error log file shows violations of GTID consistency", skip)}
	case len(statements) > 0:
		return []Problem{s.problem("statements may violate GTID consistency"+suspects, skip)}
	}
	return nil
}

// CheckReadyFor reports the servers that have not completed the stage before one of GTIDStages, for
// example because they have restarted.
func (all Servers) CheckReadyFor(stage GTIDSettings) (found []Problem) {
	stages := GTIDStages()
	i := slices.Index(stages, stage)
	for _, s := range all {
		if i < 0 || s.GTIDs.Mode == "" || s.GTIDs.Consistency == "OFF" || i > 0 && !s.GTIDs.HasReached(stages[i-1]) {
			found = append(found, s.problem(fmt.Sprintf("its GTID settings are %v, and cannot change to %v", s.GTIDs, stage), "run the command again"))
		}
	}
	return found
}
