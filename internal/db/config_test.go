package db

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestConfigValidate_ReportsEachAccountProblemOnce(t *testing.T) {
	for name, tt := range map[string]struct{ agent, writer, want string }{
		"separate users": {"baton", "baton_writer", ""},
		"same user":      {"baton", "baton", "the write probe needs a separate account that cannot bypass read_only"},
		"no writer":      {"baton", "", "the write probe's database user is not set"},
		"no users":       {"", "", "the agent's database user is not set\nthe write probe's database user is not set"},
	} {
		t.Run(name, func(t *testing.T) {
			c := Config{Socket: "server.sock", Agent: Account{User: tt.agent}, Writer: Account{User: tt.writer},
				NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }}
			got := ""
			if err := c.Validate(); err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("got error %q, want %q", got, tt.want)
			}
		})
	}
}
