package setup

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/ops/join"
)

func TestSetup_RestartsForGTIDsOnlyWithoutOtherCopies(t *testing.T) {
	t.Parallel()
	h := newTestHost(t, nil, flavor.MySQL, "--server-id=7", "--replicate-same-server-id=OFF")
	h.server.ExecUnlogged(t, "CREATE DATABASE shop", "CREATE USER copier", "GRANT REPLICATION SLAVE ON *.* TO copier", "SET GLOBAL gtid_mode = ON_PERMISSIVE")
	h.AllowRestart = true
	h.assertAlwaysRefuses("it may have a disconnected replica")

	assertPlansRestart := func() {
		t.Helper()
		h.DryRun = true
		if r, found := h.runSetup(); !strings.Contains(strings.Join(r.Steps, "\n"), "restart the server for gtid_mode") {
			t.Errorf("setup plans %q and finds %v", r.Steps, found)
		}
	}
	h.server.ExecUnlogged(t, "DROP USER copier")
	assertPlansRestart()
	h.prepareJoin(join.InvitationToken{}, func(o *JoinOptions) { o.KeepData = true })
	h.assertAlwaysRefuses("it joins a cluster that has data too")
	h.prepareJoin(join.InvitationToken{}, func(o *JoinOptions) { o.ReplaceData = true })
	assertPlansRestart()
}
