package importer

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// definitionKeywords maps keepalived's track_script and track_process keywords to the keywords of
// the blocks that they refer to.
var definitionKeywords = map[string]string{"track_script": "vrrp_script", "track_process": "vrrp_track_process"}

// isScriptOrProcessTracked reports whether a vrrp_script or vrrp_track_process block is used by one
// of the service's VRRP instances or sync groups.
func (k *serviceImporter) isScriptOrProcessTracked(definition keepalivedStatement) bool {
	groups := slices.DeleteFunc(k.host.statementsWithKeyword("vrrp_sync_group"), func(group keepalivedStatement) bool {
		return !slices.ContainsFunc(syncGroupMembers(group), k.instanceFollowsPrimary)
	})
	for _, block := range append(groups, k.instancesFollowingPrimary(k.host)...) {
		for _, s := range block.body {
			if definitionKeywords[s.words[0]] == definition.words[0] &&
				slices.ContainsFunc(trackBlockEntries(s), func(e keepalivedStatement) bool { return e.words[0] == definition.arguments() }) {
				return true
			}
		}
	}
	return false
}

// vrrpPriorityWeight is how a tracked script, process or interface changes the VRRP priority.
type vrrpPriorityWeight struct {
	value      int
	isReversed bool
}

// withOptions returns the VRRP priority weight after applying the keepalived options "weight N
// [reverse|noreverse]" from the given words.
func (w vrrpPriorityWeight) withOptions(words []string) vrrpPriorityWeight {
	for i, word := range words {
		switch word {
		case "weight":
			w.value, _ = strconv.Atoi(strings.Join(words[i+1:min(i+2, len(words))], ""))
		case "reverse":
			w.isReversed = true
		case "noreverse", "no_reverse":
			w.isReversed = false
		}
	}
	return w
}

// describeIgnoredWeight returns a note for the operator: Baton ignores this keepalived weight, and
// moves the VIPs whenever the given event occurs. It returns "" if the weight is 0.
func (w vrrpPriorityWeight) describeIgnoredWeight(event string) string {
	if w.value == 0 {
		return ""
	}
	return fmt.Sprintf("weight %d is dropped: %s moves the VIPs to a healthy standby node, whatever the priorities are", w.value, event)
}

// importTrackedScriptOrProcess imports one entry of keepalived's track_script or track_process,
// together with the block that defines that script or process.
func (k *serviceImporter) importTrackedScriptOrProcess(settingName, keyword string, tracked keepalivedStatement) {
	one := Setting{File: tracked.file, Line: tracked.line, Name: settingName, Value: strings.Join(tracked.words, " "), Outcome: NoEquivalent}
	definitions := k.host.statementsWithKeyword(definitionKeywords[keyword])
	i := slices.IndexFunc(definitions, func(s keepalivedStatement) bool { return s.arguments() == tracked.words[0] })
	if i < 0 {
		one.Why = fmt.Sprintf("no %s is named %s: correct the name, or add a health check", definitionKeywords[keyword], tracked.words[0])
		k.recordSetting(one)
		return
	}

	t := healthCheckTranslator{serviceImporter: k, block: definitions[i]}
	t.check.source = strings.Join(t.block.words, " ")
	if keyword == "track_script" {
		t.translateScript()
	} else {
		t.translateProcess()
	}
	ownWeight, _ := t.block.findChild("weight")
	weight := vrrpPriorityWeight{}.withOptions(ownWeight.words).withOptions(tracked.words[1:])
	if weight.isReversed {
		t.disable("reverse makes a success count as a failure: write a check that fails instead")
	}

	check := k.addCheck(t.check, tracked.words[0])
	if check.disabledReason != "" {
		one.Why = tracked.words[0] + " is written as a comment, because " + check.disabledReason
	} else {
		one.markImported("service.checks", check.Name)
		one.Why = joinNotes(append(t.notes, weight.describeIgnoredWeight("a failed check"))...)
	}
	k.recordSetting(one)
}

// addCheck adds a health check to the configuration and returns the check. If the same keepalived
// block was already imported from another host's file, it returns the existing check instead. If
// the hosts define that block differently, it also asks the operator to resolve the difference.
func (k *serviceImporter) addCheck(c serviceCheck, name string) serviceCheck {
	i := slices.IndexFunc(k.service.checks, func(other serviceCheck) bool { return other.source == c.source })
	if i < 0 {
		c.Name = k.service.unusedCheckName(name)
		k.service.checks = append(k.service.checks, c)
		return c
	}
	known := k.service.checks[i]
	if c.Name = known.Name; !reflect.DeepEqual(c, known) {
		k.requireOperatorDecision("service.checks", fmt.Sprintf("%s differs between the hosts, and the configuration has only the first version", c.source),
			"make it the same in all files, for example with 127.0.0.1 instead of the host's address, or edit the check "+known.Name)
	}
	return known
}

// healthCheckTranslator translates a vrrp_script or vrrp_track_process block to a health check.
type healthCheckTranslator struct {
	*serviceImporter
	block keepalivedStatement

	check serviceCheck
	notes []string // notes on how Baton's check behaves differently from keepalived's
}

// disable marks the health check as disabled, so that it is written only as a comment. If it is
// called more than once, the first reason is kept.
func (t *healthCheckTranslator) disable(reason string) {
	t.check.disabledReason = cmp.Or(t.check.disabledReason, reason)
}

// devTCPPattern matches the bash redirection "</dev/tcp/HOST/PORT", which tutorials use as a TCP
// check.
var devTCPPattern = regexp.MustCompile(`^\s*<\s*/dev/tcp/([\w.:-]+)/(\d+)\s*$`)

// translateScript translates a vrrp_script block, with keepalived's defaults.
func (t *healthCheckTranslator) translateScript() {
	t.reportUnknownKeywords("script", "interval", "timeout", "fall", "rise", "weight", "user", "init_fail")
	t.check.Every = t.readSeconds("interval", time.Second)
	t.check.Timeout = t.readSeconds("timeout", t.check.Every)
	t.check.Fall, t.check.Rise = t.readPositiveInt("fall"), t.readPositiveInt("rise")

	script, _ := t.block.findChild("script")
	line := script.arguments()
	if m := devTCPPattern.FindStringSubmatch(line); m != nil {
		t.check.TCP = net.JoinHostPort(m[1], m[2])
	} else {
		t.translateCommand(line)
	}
	if len(script.words) > 2 {
		t.notes = append(t.notes, "the script's arguments are not inside its quotes, so keepalived ignored them; Baton passes them")
	}
	if t.check.Fall == 1 {
		t.notes = append(t.notes, "as in keepalived, one failed run moves the VIPs; fall: 3 avoids needless failovers")
	}
}

func (t *healthCheckTranslator) translateCommand(line string) {
	words, needsShell := splitCommandLine(line)
	if len(words) == 0 {
		t.disable("it has no script")
		return
	}
	if needsShell {
		words = []string{"bash", "-c", line}
		t.notes = append(t.notes, "the script has shell syntax, so bash runs it")
	}
	ownUser, _ := t.block.findChild("user")
	user := t.host.scriptUser(ownUser.words[1:])
	t.check.Command = append(commandPrefixToRunAsUser(user), words...)
	t.notes = append(t.notes, describeScriptUser(user))

	switch effects := inspectScript(line); {
	case strings.Contains(line, "${_"):
		t.disable("its command has a variable that only keepalived defines: replace it with its value")
	case effects.stopsKeepalived:
		t.disable("its script stops keepalived to move the VIPs. Baton needs a script that only exits with a non-zero status, and already watches the ports of the service")
	case effects.startsService:
		t.disable("its script starts a service. Baton moves the VIPs as soon as a port closes, and kills a check at its timeout: use Restart=on-failure in the service's systemd unit")
	case effects.unreadableFile != "":
		t.notes = append(t.notes, effects.unreadableFile+" cannot be read here: make sure that it neither stops keepalived nor restarts the service, and that it reports a failure by its exit status")
	}
}

// maxProcessName is the length at which the kernel truncates the name of a process.
const maxProcessName = 15

// translateProcess translates a vrrp_track_process block to a pgrep command.
func (t *healthCheckTranslator) translateProcess() {
	t.reportUnknownKeywords("process", "param_match", "weight", "quorum", "quorum_max", "fork_delay", "terminate_delay", "delay", "full_command")
	process, _ := t.block.findChild("process")
	_, isFullCommand := t.block.findChild("full_command")
	match, matchesParameters := t.block.findChild("param_match")
	pattern := regexp.QuoteMeta(process.arguments())
	switch {
	case len(process.words) == 1:
		t.disable("it names no process")
	case len(process.words) == 2 && !isFullCommand && !matchesParameters && len(process.words[1]) <= maxProcessName:
		t.check.Command = []string{"pgrep", "-x", pattern}
	default:
		end := map[string]string{"initial": "", "partial": "( |$)", "": "$"}[match.arguments()]
		if len(process.words) == 2 && !matchesParameters {
			end = "( |$)"
		}
		t.check.Command = []string{"pgrep", "-f", "^([^ ]*/)?" + pattern + end}
	}
	if _, hasMaximum := t.block.findChild("quorum_max"); hasMaximum || t.readPositiveInt("quorum") > 1 {
		t.disable("it counts processes (quorum): write a command that counts them")
	}

	t.check.Every = time.Second
	t.check.Fall = 1 + int(math.Ceil(t.readSeconds("terminate_delay", t.readSeconds("delay", 0)).Seconds()))
	t.check.Rise = 1 + int(math.Ceil(t.readSeconds("fork_delay", t.readSeconds("delay", 0)).Seconds()))
	t.notes = append(t.notes, "pgrep looks for the process every second; remove the check if the process listens on the ports of the service, because Baton already watches them")
}

// readSeconds reads the value of a keyword in the keepalived block as a duration in seconds. It
// returns fallback if the value is absent, zero or invalid.
func (t *healthCheckTranslator) readSeconds(keyword string, fallback time.Duration) time.Duration {
	if d := time.Duration(t.readNumber(keyword) * float64(time.Second)); d > 0 {
		return d
	}
	return fallback
}

// readPositiveInt reads the value of a keyword in the keepalived block, such as fall or rise, as an
// integer with a minimum of 1.
func (t *healthCheckTranslator) readPositiveInt(keyword string) int {
	return max(int(t.readNumber(keyword)), 1)
}

// readNumber reads the value of a keyword in the keepalived block as a number. It returns 0 if the
// value is absent or invalid, and adds an invalid value to the import report.
func (t *healthCheckTranslator) readNumber(keyword string) float64 {
	const limit = 1e6
	s, isSet := t.block.findChild(keyword)
	n, err := strconv.ParseFloat(s.arguments(), 64)
	if err == nil && n >= 0 && n <= limit {
		return n
	}
	if isSet {
		one := s.toSetting(t.check.source)
		one.Outcome, one.Why = NoEquivalent, fmt.Sprintf("%q is not a valid number, so the check has keepalived's default", s.arguments())
		t.recordSetting(one)
	}
	return 0
}

// reportUnknownKeywords adds the unrecognized statements of the keepalived block to the import
// report. They are usually typing errors.
func (t *healthCheckTranslator) reportUnknownKeywords(known ...string) {
	for _, s := range t.block.body {
		if !slices.Contains(known, s.words[0]) {
			t.applyRules(nil, s.toSetting(t.check.source))
		}
	}
}
