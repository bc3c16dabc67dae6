package sqlbase

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/db"
)

func TestCountClientsByUserAndHost_GroupsByUserAndHost(t *testing.T) {
	client := func(user, host string) processEntry {
		return processEntry{ClientSession: db.ClientSession{User: user, Host: host}, command: "Sleep"}
	}
	own, connecting := client("baton", "localhost"), client("unauthenticated user", "10.0.0.1:5000")
	own.isInternal, connecting.command = true, "Connect"
	got := countLoginsByUserAndHost([]processEntry{client("shop", "10.0.0.1:4711"), client("shop", "10.0.0.1:4712"), client("shop", "2001:db8::1:4711"),
		client("admin", "localhost"), client("report", "web1.example:99"), own, connecting})
	want := []convergence.Login{{User: "admin", Host: "localhost", Connections: 1}, {User: "report", Host: "web1.example", Connections: 1},
		{User: "shop", Host: "10.0.0.1", Connections: 2}, {User: "shop", Host: "2001:db8::1", Connections: 1}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
