package dbtest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

// refused holds a driver to telling a server that does not work from one that works and
// turns Baton's accounts away, whatever the cause.
func refused(t *testing.T, d Driver) {
	n := nodes(t, d, 1)[0]
	n.promote()
	n.wantAnswer("writing", n.probe(n.db.WriteProbe), db.VerdictOK)
	const who = "baton_probe@localhost"
	for _, cause := range []struct{ name, break_, mend, says string }{
		{"its password has expired", "ALTER USER " + who + " PASSWORD EXPIRE",
			"ALTER USER " + who + " IDENTIFIED BY 'probe' PASSWORD EXPIRE NEVER", "PASSWORD EXPIRE NEVER"},
		{"its password was changed", "ALTER USER " + who + " IDENTIFIED BY 'other'",
			"ALTER USER " + who + " IDENTIFIED BY 'probe'", "password"},
		{"it is locked", "ALTER USER " + who + " ACCOUNT LOCK", "ALTER USER " + who + " ACCOUNT UNLOCK", "ACCOUNT UNLOCK"},
		{"it has lost a privilege", "REVOKE INSERT ON baton.* FROM " + who,
			"GRANT INSERT ON baton.* TO " + who, "accounts.sql"},
		{"init_connect fails for it", "SET GLOBAL init_connect = 'SELECT 1 FROM mysql.user'",
			"SET GLOBAL init_connect = ''", "init_connect"},
	} {
		n.Unlogged(t, cause.break_)
		n.endSessionsOf("baton_probe")
		got := n.probe(n.db.WriteProbe)
		n.wantAnswer("writing although "+cause.name, got, db.VerdictOK)
		if !strings.Contains(got.RefusalReason, "baton_probe") || !strings.Contains(got.RefusalReason, cause.says) {
			t.Errorf("%s, and what people are told is %q, without %q", cause.name, got.RefusalReason, cause.says)
		}
		if err := n.db.WriteMarker(within(t), cluster.Epoch(7), n.name); err != nil {
			t.Errorf("the marker of a term, although %s: %v", cause.name, err)
		}

		n.do(func(ctx context.Context, s db.Session) error { return s.SetReadOnly(ctx, true, time.Second) })
		before := n.executed()
		n.wantAnswer("writing on a read-only server although "+cause.name, n.probe(n.db.WriteProbe), db.VerdictReadOnly)
		if err := n.db.WriteMarker(within(t), cluster.Epoch(8), n.name); !errors.Is(err, db.ErrReadOnly) {
			t.Errorf("the marker on a read-only server: %v", err)
		}
		if after := n.executed(); !after.Equal(before) {
			t.Errorf("%s was written on a read-only server", after.Subtract(before))
		}
		n.do(func(ctx context.Context, s db.Session) error { return s.SetReadOnly(ctx, false, time.Second) })

		n.Unlogged(t, cause.mend)
		n.endSessionsOf("baton_probe")
		if got := n.probe(n.db.WriteProbe); got.Verdict != db.VerdictOK || got.RefusalReason != "" {
			t.Errorf("it is mended that %s, and the answer is %+v", cause.name, got)
		}
	}

	n.Unlogged(t, "ALTER USER baton@localhost ACCOUNT LOCK")
	n.endSessionsOf("baton")
	_, err := n.db.Observe(within(t))
	if turnedAway, is := errors.AsType[*db.AccountRefusedError](err); !is || turnedAway.User != "baton" {
		t.Errorf("looking at a server that has locked the agent's account: %v", err)
	}
	n.wantAnswer("reading from it", n.probe(n.db.ReadProbe), db.VerdictDenied)
	n.Unlogged(t, "ALTER USER baton@localhost ACCOUNT UNLOCK")
	if _, err := n.db.Observe(within(t)); err != nil {
		t.Errorf("once it is unlocked: %v", err)
	}
}

// endSessionsOf has an account log in anew.
func (n *node) endSessionsOf(user string) {
	n.t.Helper()
	for _, id := range n.rows("SELECT id FROM information_schema.processlist WHERE user = '" + user + "'") {
		n.Exec(n.t, "KILL CONNECTION "+id["id"])
	}
	n.Await(n.t, "0", "SELECT COUNT(*) FROM information_schema.processlist WHERE user = '"+user+"'")
}
