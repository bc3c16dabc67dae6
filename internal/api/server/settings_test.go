package server_test

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/platform/auth"
)

func TestChangeSettings_RequiresAdminAndIsAudited(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	version := 1
	for want, q := range map[string]api.SettingsChangeRequest{
		"send one of text, set and back":  {},
		"send one of text, set and back:": {Text: "a: b", RollbackTo: &version},
	} {
		if _, err := client.ChangeSettings(t.Context(), q); err == nil || !strings.Contains(err.Error(), strings.Trim(want, ":")) {
			t.Errorf("%+v: %v, want %q", q, err, want)
		}
	}
	q := api.SettingsChangeRequest{Set: map[string]string{"timing.lease": "3s", "timing.hang": "4s"}, Why: "a new network"}
	operator := c.Server.InProcessClientFor(auth.Principal{Name: "olga", Role: auth.Operator})
	if _, err := operator.ChangeSettings(t.Context(), q); err == nil || !strings.Contains(err.Error(), "needs the role administrator") {
		t.Errorf("change by an operator: got %v, want a permission error", err)
	}

	dry := q
	dry.DryRun = true
	if _, err := client.ChangeSettings(t.Context(), dry); err != nil {
		t.Fatal(err)
	}
	if all, err := client.AuditLog(t.Context()); err != nil || len(all) != 0 {
		t.Errorf("a dry run appears in the audit log: %+v, %v", all, err)
	}
	if _, err := client.ChangeSettings(t.Context(), q); err != nil {
		t.Fatal(err)
	}
	all, err := client.AuditLog(t.Context())
	if err != nil || len(all) != 1 || all[0].What != "change timing.hang, timing.lease" || all[0].Why != q.Why ||
		all[0].Result != string(api.Done) || !strings.HasPrefix(all[0].Detail, "version 1: timing.lease: 2s becomes 3s") {
		t.Errorf("audit log: %+v, %v", all, err)
	}
	now, err := operator.Settings(t.Context())
	if err != nil || now.Version != 1 || len(now.Nodes) != 3 && len(now.Nodes) != 4 || now.Nodes[0].Version != 1 {
		t.Errorf("the settings: %+v, %v", now, err)
	}
}
