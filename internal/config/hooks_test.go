package config

import "testing"

// Each case adds one hook to a valid file, on line 12.
func TestValidateHooks_ReportsInvalidHooks(t *testing.T) {
	const here = "baton.yaml:12: hooks[0]"
	for name, tt := range map[string]struct {
		hook string
		want []string
	}{
		"valid hook":     {"name: notify, command: [/x, -v], before: [promoting], after: [steady, handoff], on: new, limit: 5s", nil},
		"hook with veto": {"name: notify, command: [/x], before: [handoff], on: old, veto: true", nil},
		"missing command and phases": {"name: Notify", []string{
			here + ".name: \"Notify\" is not a valid name for a hook; use at most 32 lower-case letters, digits and dashes",
			here + ".command: is missing; specify the program to run, such as [/etc/baton/hooks/Notify]",
			here + ": never runs; add before: or after: with steady, handoff, fencing, electing or promoting",
		}},
		"invalid values": {"name: notify, command: ['sh -c x'], before: [promotting, now], on: here", []string{
			here + ".command: \"sh -c x\" is a single argument with spaces, and no shell is used to split it; use [sh, -c, x]",
			here + ".before[0]: \"promotting\" is not a valid phase; did you mean promoting?",
			here + ".before[1]: \"now\" is not a valid phase; use steady, handoff, fencing, electing or promoting",
			here + ".on: \"here\" is not a valid hook location; use every, old or new",
		}},
		"wait during a failover": {"name: notify, command: [/x], before: [fencing], wait: true", []string{
			here + ".wait: a switchover can wait for a hook only before the handoff starts; set before: [handoff] and on: old, and remove after:",
		}},
		"veto in the middle of a switchover": {
			"name: notify, command: [/x], before: [handoff, promoting], on: old, veto: true", []string{
				here + ".veto: a switchover can wait for a hook only before the handoff starts; set before: [handoff] and on: old, and remove after:",
			}},
	} {
		t.Run(name, func(t *testing.T) {
			wantFindings(t, validConfig+"hooks:\n  - {"+tt.hook+"}\n", tt.want...)
		})
	}
}
