package reasons

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// docPage has the file name and the fixed texts of one generated documentation page.
type docPage struct {
	language    string
	file        string
	head        string
	index       string // heading and table header of the index of problems
	entryFormat string // format for an entry's summary, severity, evidence, action and remedy
	noReason    string
}

var docPages = []docPage{
	{"en", "../../../docs/reference/reasons.md", documentHead,
		"## Problems that need an operator\n\n| symptom | severity | reason |",
		"**%s** (%s)\n\n- *Evidence:* %s\n- *Baton:* %s\n- *You:* %s\n", "(no reason)"},
	{"zh", "../../../docs/reference/reasons.zh.md", documentHeadZH,
		"## 需要你处理的问题\n\n| 现象 | 紧急程度 | 原因 |",
		"**%s**（%s）\n\n- *依据*：%s\n- *Baton 的处理*：%s\n- *你要做的*：%s\n", "（没有原因）"},
}

// Render returns the catalogue as Markdown.
func (p docPage) Render() string {
	var b strings.Builder
	b.WriteString(p.head)
	p.writeIndex(&b)
	for _, c := range Chapters() {
		c = c.Localize(p.language)
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", c.Title, c.Intro)
		for _, r := range sortBySeverity(c.Entries) {
			fmt.Fprintf(&b, "\n### %s\n\n", p.heading(r.Reason))
			fmt.Fprintf(&b, p.entryFormat, r.Summary, r.Severity.Localize(p.language), r.Evidence, r.BatonAction, r.Remedy)
		}
	}
	return b.String()
}

// writeIndex lists the warnings and critical reasons by symptom, most severe first. It omits the
// reasons for rejecting a candidate, which are not separate problems.
func (p docPage) writeIndex(b *strings.Builder) {
	all := slices.Concat(failoverEntries(), recordChangeEntries(), waitEntries(), backFillEntries(), conditionEntries())
	fmt.Fprintf(b, "\n%s\n|---|---|---|\n", p.index)
	for _, r := range sortBySeverity(all) {
		if r.Severity == Critical || r.Severity == Warning {
			sign := strings.ReplaceAll(r.Localize(p.language).Summary, "|", `\|`)
			fmt.Fprintf(b, "| %s | %s | [`%s`](#%s) |\n", sign, r.Severity.Localize(p.language), r.Reason, r.Reason)
		}
	}
}

// sortBySeverity sorts entries with the most severe first, and keeps the order of equal ones.
func sortBySeverity(rows []Entry) []Entry {
	order := []Severity{Critical, Warning, Notice, Normal}
	return slices.SortedStableFunc(slices.Values(rows), func(a, b Entry) int {
		return slices.Index(order, a.Severity) - slices.Index(order, b.Severity)
	})
}

func (p docPage) heading(r cluster.Reason) string {
	if r == cluster.NoReason {
		return p.noReason
	}
	return "`" + string(r) + "`"
}

const generatedNotice = `<!-- Written by a test from the catalogue in internal/monitor/reasons. Do not edit:
     change the catalogue, then run go test ./internal/monitor/reasons -run Documentation -update -->`

const documentHead = `# Failures: every reason, what it means, what to do

` + generatedNotice + `

[中文](reasons.zh.md)

Whatever Baton decides, or does not do, has a reason. The same word stands in the log, the metrics,
` + "`baton status`, `baton history`" + ` and here: search this page for it.

How urgent it is: **critical**, clients cannot write or the next failure will cost something, look now; **warning**, less
is safe than it should be, look today; **notice**, when there is time; **normal**, a step on the way.

When something is wrong and you do not know where to begin:

1. ` + "`baton status`" + ` on any node: who is primary, in which phase, and which conditions there are.
2. ` + "`baton explain`" + `: why nothing is done, what a failover now would do, and what would be at risk.
3. ` + "`baton history`" + `, then ` + "`baton history EPOCH`" + `: what happened when, on which node.
4. ` + "`journalctl -u baton`" + ` on the node it is about.

Never make a server writable by hand, and never open Baton's firewall table by hand: both undo what keeps two
servers from taking writes. ` + "`baton pause`" + ` stops everything automatic while you look.

If you know only what clients see, begin with [What to do when …](../operate.md#what-to-do-when-).

| word | meaning |
|---|---|
| term, epoch | the time in which one server is primary, and its number |
| record | what the store says of the cluster: who is primary, and whose acknowledgement counts |
| lease | the primary's permission to serve, which it has to renew |
| gate | Baton's firewall table on a host: it lets clients in, or only the other nodes |
| fence | keep the old primary from taking writes |
| promise | a node's vote in an election: it receives nothing more from the old primary, and says what it has |
| ack set | the replicas whose acknowledgement commits wait for |
| marker | the first transaction of a new primary |
| held | neither following nor promoted, until a person or a rule decides |
`
