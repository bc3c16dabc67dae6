package scenario

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A SyntaxError reports an invalid line of a script, the problem, and a hint for fixing it.
type SyntaxError struct {
	Line    int
	Text    string
	Problem string
	Hint    string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("line %d, %q: %s; %s", e.Line, e.Text, e.Problem, e.Hint)
}

// maxDuration is the longest duration that a script may specify.
const maxDuration = time.Hour

// Parse parses a script. Any error is a *SyntaxError.
func Parse(text string) (Script, error) {
	p := parser{script: Script{Cluster: Cluster{Servers: 3}}}
	for i, line := range strings.Split(text, "\n") {
		p.lineNumber, p.text = i+1, strings.TrimSpace(line)
		if p.text == "" || strings.HasPrefix(p.text, "#") {
			continue
		}
		if err := p.parseLine(); err != nil {
			return Script{}, err
		}
	}
	if err := p.validateScript(); err != nil {
		return Script{}, err
	}
	return p.script, nil
}

type parser struct {
	script         Script
	lineNumber     int
	text           string
	lastActionTime time.Duration // time of the most recent `at` line
}

func (p *parser) syntaxError(hint, why string, args ...any) error {
	return &SyntaxError{Line: p.lineNumber, Text: p.text, Problem: fmt.Sprintf(why, args...), Hint: hint}
}

// validateScript checks the rules that apply to the script as a whole.
func (p *parser) validateScript() error {
	p.text = "(end of script)"
	s := &p.script
	switch {
	case s.Complaint == "":
		return p.syntaxError("add `complaint: …` at the top to describe the problem in plain words", "the script has no description")
	case s.OnlyIn != "" && s.OnlyInReason == "":
		return p.syntaxError("add `because: …`", "the script runs only in the %s but gives no reason", s.OnlyIn)
	case s.OnlyIn == "" && s.OnlyInReason != "":
		return p.syntaxError("add `runs in: simulator` or `runs in: lab`",
			"the script has `because:` but no `runs in:`")
	case !slices.ContainsFunc(s.Lines, func(l Line) bool { return l.Mode != "" }):
		return p.syntaxError("add `expect …`, `keep …` or `finally …`", "the script has no expectations")
	case s.OnlyIn != InSimulator && (s.Cluster.Servers == 5 || s.Cluster.Async || s.Cluster.WaitWhenAlone):
		return p.syntaxError("add `runs in: simulator` and `because: …`", "the lab does not support the cluster %s", s.Cluster)
	}
	return nil
}

func (p *parser) parseLine() error {
	if key, value, ok := strings.Cut(p.text, ":"); ok && !strings.Contains(key, " ") || ok && key == "runs in" {
		return p.parseHeader(key, strings.TrimSpace(value))
	}
	words := strings.Fields(p.text)
	line := Line{Number: p.lineNumber, Text: p.text, At: -1}
	var err error
	switch words[0] {
	case "at":
		if len(words) < 3 {
			return p.syntaxError("write for example `at 1s crash primary`", "missing time or action")
		}
		if line.At, err = p.parseDuration(words[1]); err != nil {
			return err
		}
		if line.At < p.lastActionTime {
			return p.syntaxError("sort the lines in chronological order", "the time is earlier than that of the previous `at` line")
		}
		p.lastActionTime = line.At
		err = p.parseAction(&line, words[2:])

	case "then":
		err = p.parseAction(&line, words[1:])
	case "wait":
		line.Action = Wait
		if len(words) != 2 {
			return p.syntaxError("write for example `wait 2s`", "expected exactly one duration")
		}
		line.For, err = p.parseDuration(words[1])

	case string(Expect), string(Keep), string(Finally):
		err = p.parseExpectation(&line, Mode(words[0]), words[1:])
	default:
		return p.syntaxError("a line begins with at, then, wait, expect, keep or finally, or is `complaint:`, `cluster:`, `runs in:` or `because:`", "unknown keyword %q", words[0])
	}
	if err != nil {
		return err
	}
	p.script.Lines = append(p.script.Lines, line)
	return nil
}

func (p *parser) parseHeader(key, value string) error {
	s := &p.script
	if value == "" {
		return p.syntaxError("write a value after the colon", "%s is empty", key)
	}
	switch key {
	case "complaint":
		s.Complaint = value
	case "because":
		s.OnlyInReason = value
	case "runs in":
		s.OnlyIn = Environment(value)
		if s.OnlyIn != InSimulator && s.OnlyIn != InLab {
			return p.syntaxError("write simulator or lab, or remove the line to run in both", "unknown environment %q", value)
		}
	case "cluster":
		return p.parseCluster(value)
	default:
		return p.syntaxError("use `complaint:`, `cluster:`, `runs in:` or `because:`", "unknown header %q", key)
	}
	return nil
}

func (p *parser) parseCluster(value string) error {
	c := &p.script.Cluster
	for i, part := range strings.Split(value, ",") {
		switch part = strings.TrimSpace(part); {
		case i == 0 && part == "2 nodes and a witness":
			*c = Cluster{Servers: 2, Witness: true}
		case i == 0 && part == "3 nodes":
			*c = Cluster{Servers: 3}
		case i == 0 && part == "5 nodes":
			*c = Cluster{Servers: 5}
		case i > 0 && part == "async":
			c.Async = true
		case i > 0 && part == "alone wait":
			c.WaitWhenAlone = true
		default:
			return p.syntaxError("write `2 nodes and a witness`, `3 nodes` or `5 nodes`, optionally followed by `, async` or `, alone wait`",
				"invalid cluster description %q", part)
		}
	}
	return nil
}

func (p *parser) parseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || d > maxDuration {
		return 0, p.syntaxError("write a duration such as 300ms or 5s, at most 1h", "invalid duration %q", text)
	}
	return d, nil
}

func (p *parser) parseNodeRef(text string) (NodeRef, error) {
	w := NodeRef(text)
	if !slices.Contains(allNodeRefs, w) {
		return "", p.syntaxError("use one of "+joinNames(allNodeRefs), "unknown node %q", text)
	}
	c := p.script.Cluster
	if w == Witness && !c.Witness || w == OtherReplica && c.Servers < 3 {
		return "", p.syntaxError("declare a cluster with this node in an earlier `cluster:` line", "a cluster of %s has no %s", c, w)
	}
	return w, nil
}

func (p *parser) parseAction(line *Line, words []string) error {
	if len(words) == 0 || !slices.Contains(actions, Action(words[0])) || words[0] == string(Wait) {
		return p.syntaxError("use one of "+joinNames(actions), "missing or unknown action")
	}
	line.Action = Action(words[0])
	switch rest := words[1:]; {
	case line.Action.needsNode() && len(rest) != 1:
		return p.syntaxError(fmt.Sprintf("write `%s primary`, or name any of %s", line.Action, joinNames(allNodeRefs)),
			"the action needs exactly one node where it is applied")
	case len(rest) > 1, len(rest) == 1 && !line.Action.needsNode() && !line.Action.IsRequest():
		return p.syntaxError("remove the extra words", "unexpected text %q", strings.Join(rest, " "))
	case len(rest) == 1:
		var err error
		line.Node, err = p.parseNodeRef(rest[0])
		if err == nil && line.Node == Witness && line.Action != Power &&
			line.Action != AgentKill && line.Action != Partition {
			return p.syntaxError("name a data node", "the witness has no server, so %s does not apply to it", line.Action)
		}
		return err
	}
	return nil
}

// parseExpectation parses `expect CHECK within 5s`, `keep CHECK for 5s` or `finally CHECK`.
func (p *parser) parseExpectation(line *Line, mode Mode, words []string) error {
	line.Mode = mode
	before := map[Mode]string{Expect: "within", Keep: "for"}[mode]
	if n := len(words); before != "" {
		if n < 3 || words[n-2] != before {
			return p.syntaxError(fmt.Sprintf("end the line with, for example, `%s 5s`", before), "missing `%s` and a duration", before)
		}
		var err error
		if line.For, err = p.parseDuration(words[n-1]); err != nil {
			return err
		}
		words = words[:n-2]
	}

	check, err := p.parseCheck(words)
	if err != nil {
		return err
	}
	if check.Condition.isFinal() != (mode == Finally) && (check.Condition.isFinal() || check.Condition == ClientsWrite) {
		return p.syntaxError("write `finally lost 0`, `finally outage below 5s`, `expect clients write within 5s`",
			"this check cannot be used with %s", mode)
	}
	line.Check = check
	return nil
}

const checksHint = "use one of `primary is WHO`, `primary is not WHO`, `WHO follows`, `all follow`, `WHO is read-only`, `clients write`, `address at WHO`, " +
	"`address on one`, `one writer`, `phase is PHASE`, `trace REASON, REASON`, `reason is REASON`, `refused`, `lost 0`, `outage below 5s`"

func (p *parser) parseCheck(words []string) (c Check, err error) {
	text, rest := strings.Join(words, " "), ""
	if slices.Contains([]Condition{AllReplicate, ClientsWrite, Refused, SingleVIPHolder, OneWriter}, Condition(text)) {
		return Check{Condition: Condition(text)}, nil
	}
	for _, k := range []Condition{PrimaryIs, VIPOnNode, PhaseIs, Trace, ReasonIs, Lost, Outage} {
		if after, ok := strings.CutPrefix(text, string(k)+" "); ok {
			c.Condition, rest = k, after
		}
	}

	for _, k := range []Condition{Replicates, ReadOnly} {
		if before, ok := strings.CutSuffix(text, " "+string(k)); ok {
			c.Condition, rest = k, strings.TrimSuffix(before, " is")
		}
	}

	below := true
	switch c.Condition {
	case PrimaryIs:
		rest, c.Negated = strings.CutPrefix(rest, "not ")
	case Outage:
		rest, below = strings.CutPrefix(rest, "below ")
	case Trace, ReasonIs:
		return p.parseReasons(c, rest)
	}

	word, more, _ := strings.Cut(rest, " ")
	switch {
	case c.Condition == "" || !below:
		return c, p.syntaxError(checksHint, "unknown check")
	case more != "":
		return c, p.syntaxError(checksHint, "unexpected text %q", more)
	}

	switch c.Condition {
	case PhaseIs:
		c.Phase = cluster.Phase(word)
		if !slices.Contains([]cluster.Phase{cluster.PhaseSteady, cluster.PhaseHandoff, cluster.PhaseFencing,
			cluster.PhaseElecting, cluster.PhasePromoting}, c.Phase) {
			err = p.syntaxError("use steady, handoff, fencing, electing or promoting", "unknown phase %q", c.Phase)
		}
	case Lost:
		if c.MaxLost, err = strconv.Atoi(word); err != nil || c.MaxLost < 0 {
			err = p.syntaxError("write for example `lost 0`", "invalid count %q", word)
		}
	case Outage:
		c.MaxOutage, err = p.parseDuration(word)
	default:
		c.Node, err = p.parseNodeRef(word)
	}

	return c, err
}

// parseReasons parses the reason codes of `trace REASON, REASON` and `reason is REASON`.
func (p *parser) parseReasons(c Check, text string) (Check, error) {
	for r := range strings.SplitSeq(text, ",") {
		r = strings.TrimSpace(r)
		if r == "" || strings.ContainsAny(r, " \t") {
			return c, p.syntaxError("write reason codes from docs/reference/reasons.md, separated by commas: `trace lease-expired, reign-began`",
				"invalid reason code %q", r)
		}
		c.Reasons = append(c.Reasons, cluster.Reason(r))
	}
	if c.Condition == ReasonIs && len(c.Reasons) != 1 {
		return c, p.syntaxError("specify one reason, or use `trace …`", "`reason is` accepts only one reason")
	}
	return c, nil
}
