package reasons

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// words are the texts of a row in another language.
type words struct{ sign, evidence, baton, you string }

var chineseRows = []map[cluster.Reason]words{replacedZH, changesZH, waitsZH, passedZH, backFilledZH, readinessZH, conditionsZH}

// In returns the row in a language: "zh" is simplified Chinese, any other leaves it as it is.
func (r Row) In(language string) Row {
	if language != "zh" {
		return r
	}

	w := words{
		sign:     fmt.Sprintf("%q：当前版本的 Baton 不认识这个原因。", string(r.Reason)),
		evidence: "它是由另一个节点上的较新版本写入的。",
		baton:    "原样保留这个值。",
		you:      "用较新的版本查看它的含义；完成升级。",
	}
	for _, rows := range chineseRows {
		if known, ok := rows[r.Reason]; ok {
			w = known
		}
	}
	r.Sign, r.Evidence, r.Baton, r.You = w.sign, w.evidence, w.baton, w.you
	return r
}

// In returns the chapter with its rows in a language, as Row.In does.
func (c Chapter) In(language string) Chapter {
	if language != "zh" {
		return c
	}

	if heading, ok := chaptersZH[c.Title]; ok {
		c.Title, c.Intro = heading[0], heading[1]
	}
	rows := make([]Row, len(c.Rows))
	for i, r := range c.Rows {
		rows[i] = r.In(language)
	}
	c.Rows = rows
	return c
}

// In returns how urgent a row is, in a language, as Row.In does.
func (s Severity) In(language string) string {
	if word, ok := severitiesZH[s]; ok && language == "zh" {
		return word
	}
	return string(s)
}
