package reasons

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// page is what the catalogue's page has besides the catalogue.
type page struct {
	language string
	file     string
	head     string
	index    string // the title and the head of the table of what people have to look at
	row      string // a row's sign, severity, evidence, what Baton does, what is left to do
	noReason string
}

var pages = []page{
	{"en", "../../../docs/reference/reasons.md", documentHead,
		"## What needs you\n\n| what you see | urgency | reason |",
		"**%s** (%s)\n\n- *Evidence:* %s\n- *Baton:* %s\n- *You:* %s\n", "(no reason)"},
	{"zh", "../../../docs/reference/reasons.zh.md", documentHeadZH,
		"## 需要你处理的问题\n\n| 现象 | 紧急程度 | 原因 |",
		"**%s**（%s）\n\n- *依据*：%s\n- *Baton 的处理*：%s\n- *你要做的*：%s\n", "（没有原因）"},
}

// Document writes the catalogue as Markdown.
func (p page) Document() string {
	var b strings.Builder
	b.WriteString(p.head)
	p.writeIndex(&b)
	for _, c := range Chapters() {
		c = c.In(p.language)
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", c.Title, c.Intro)
		for _, r := range gravestFirst(c.Rows) {
			fmt.Fprintf(&b, "\n### %s\n\n", p.heading(r.Reason))
			fmt.Fprintf(&b, p.row, r.Sign, r.Severity.In(p.language), r.Evidence, r.Baton, r.You)
		}
	}
	return b.String()
}

// writeIndex lists what people have to look at, the gravest first, by what they see. Why a
// node was passed over is no trouble of its own.
func (p page) writeIndex(b *strings.Builder) {
	all := slices.Concat(replaced(), changes(), waits(), backFilled(), conditions())
	fmt.Fprintf(b, "\n%s\n|---|---|---|\n", p.index)
	for _, r := range gravestFirst(all) {
		if r.Severity == Critical || r.Severity == Warning {
			sign := strings.ReplaceAll(r.In(p.language).Sign, "|", `\|`)
			fmt.Fprintf(b, "| %s | %s | [`%s`](#%s) |\n", sign, r.Severity.In(p.language), r.Reason, r.Reason)
		}
	}
}

// gravestFirst keeps the order of rows that are as grave as each other.
func gravestFirst(rows []Row) []Row {
	order := []Severity{Critical, Warning, Notice, Normal}
	return slices.SortedStableFunc(slices.Values(rows), func(a, b Row) int {
		return slices.Index(order, a.Severity) - slices.Index(order, b.Severity)
	})
}

func (p page) heading(r cluster.Reason) string {
	if r == cluster.NoReason {
		return p.noReason
	}
	return "`" + string(r) + "`"
}

const writtenByATest = `<!-- Written by a test from the catalogue in internal/monitor/reasons. Do not edit:
     change the catalogue, then run go test ./internal/monitor/reasons -run Documentation -update -->`

const documentHead = `# Failures: every reason, what it means, what to do

` + writtenByATest + `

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
