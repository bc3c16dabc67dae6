package web

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each format must be the one that is chosen for its own messages, and must show all of their values.
func TestTranslateMessage_RecognizesEveryFormat(t *testing.T) {
	// The values that a translation omits: English endings and verbs, and a reason code.
	omitted := []string{"the %d%w automatic", "from now on", "by %w; a failover is pending"}
	for _, m := range chineseMessages {
		var want []any
		english := messageVerb.ReplaceAllStringFunc(m.en, func(verb string) string {
			number := fmt.Sprint(101 + len(want))
			value := map[string]string{"%d": "", "%w": "x", "%l": "a, b", "%q": `"a b`, "%v": "x y", "%s": "x y", "%m": "epoch "}[verb] + number
			switch verb {
			case "%q":
				value += `"`
			case "%m":
				want = append(want, "任期 "+number)
				return value
			}
			want = append(want, value)
			return value
		})
		got, ok := translateMessage(english, false)
		if !ok || strings.Contains(got, "%!") || got != fmt.Sprintf(m.zh, want...) {
			t.Errorf("%q is translated to %q, want %q", english, got, fmt.Sprintf(m.zh, want...))
		}
		for _, value := range want {
			if !strings.Contains(got, value.(string)) && !slices.ContainsFunc(omitted, func(s string) bool { return strings.Contains(m.en, s) }) {
				t.Errorf("the translation of %q omits the value %q", m.en, value)
			}
		}
	}
}

func TestTranslateMessage_TranslatesCombinedMessages(t *testing.T) {
	for _, c := range []bilingualText{
		{"switchover to db2 with force, as scheduled", "计划内切换到 db2（强制）（按计划执行）"},
		{"the server of db1 was shut down; this is the 4th automatic failover within an hour: investigate the recurring cause",
			"db1 的数据库已被关闭；这是一小时内的第 4 次自动故障切换：请排查反复出现的原因"},
		{"no node can take over: db2: down (its server is hung); db3: never (it is configured with never: true)",
			"没有节点可以接管：db2：down（它的数据库无响应）；db3：never（它配置了 never: true）"},
		{"there has been no primary yet, so all of db1, db2 must report their positions; missing: db1 (server stopped), db2 (its agent does not respond)",
			"此前没有主库，因此 db1, db2 都必须报告位点；尚缺：db1（数据库已停止）、db2（它的 agent 没有响应）"},
		{"no progress for 5s: db2 has 7 transactions to apply: shop.a, shop.b, 3 of about 9 rows, 2 rows/s; about 3s left",
			"已有 5s 没有进展：db2 有 7 个事务待回放：shop.a, shop.b，已处理 3 行，共约 9 行，每秒 2 行；预计还需 3s"},
		{"db2 cannot take over: down (its server is stopped). Start it first, or name another node, or omit --to",
			"db2 无法接管：down（它的数据库已停止）。请先启动它，或指定其他节点，或省略 --to"},
		{"reclone of db3 from db2, requested by ann: it stops receiving first", "重新克隆 db3（数据来自 db2），由 ann 发起：它先停止接收"},
		{"bind the VIPs: operation not permitted", "绑定 VIP 失败：operation not permitted"},
		{"db3: 2 transactions, 5 rows in 1 table, dropped by crash recovery", "db3：2 个事务，5 行（1 个表），已被崩溃恢复丢弃"},
		{"disk: 97 % of the disk space is in use, above 95 for 30s", "disk：磁盘空间使用率为 97%，高于 95 已达 30s"},
		// The texts of users and servers are not translated.
		{"by ann: try again", "操作者 ann：try again"},
		{"it cannot apply its relay log: Error 1062; Duplicate entry. Key 1", "它无法回放中继日志：Error 1062; Duplicate entry. Key 1"},
		{"mode: observe becomes active", "mode：由 observe 改为 active"},
		{"100% new", "100% new"},
		{"the disk has failed: I/O error; retry", "the disk has failed: I/O error; retry"},
	} {
		if got, ok := translateMessage(c.en, false); got != c.zh || ok != (c.en != c.zh) {
			t.Errorf("%q is translated to %q, %t, want %q", c.en, got, ok, c.zh)
		}
	}
}

func TestTranslateMessage_UsesServiceTerminology(t *testing.T) {
	for _, c := range []bilingualText{
		{"web1 is the active node already", "web1 已经是主用节点"},
		{"its server is stopped", "它的服务已停止"},
		{"web1 resigned and is fenced (x)", "web1 已交出主用节点角色并被隔离（x）"}, // only the Chinese text names the role
	} {
		if got, _ := translateMessage(c.en, true); got != c.zh {
			t.Errorf("%q is translated to %q, want %q", c.en, got, c.zh)
		}
	}
}

// A message that exceeds the budget may stay partly in English, but must not lose any part.
func TestTranslateMessage_LongMessageKeepsAllParts(t *testing.T) {
	var parts []string
	for i := range 300 {
		parts = append(parts, fmt.Sprintf("db%d: it would have to fetch 0-1-5", i))
	}
	got, _ := translateMessage(strings.Join(parts, "; "), false)
	if n := len(regexp.MustCompile(`db\d+`).FindAllString(got, -1)); n != len(parts) {
		t.Errorf("got %d parts, want %d", n, len(parts))
	}
}

func BenchmarkTranslateMessage(b *testing.B) {
	for b.Loop() {
		translateMessage("no node can take over: db2: down (its server is hung); db3: never (it is configured with never: true)", false)
	}
}
