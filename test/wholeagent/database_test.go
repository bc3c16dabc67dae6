package wholeagent

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestDatabase_BehavesLikeRealServersInFailover(t *testing.T) {
	for _, name := range []string{flavor.MySQL, flavor.MariaDB} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			t.Log(name)
			c := startModel(t, Plan{Flavor: name, Durability: cluster.Lossless})
			defer c.close()
			var members []dbtest.Member
			for _, h := range c.hosts {
				h.agent = &process{w: c.world, h: h, config: c.writeConfig(h), model: read(c.world, h.NewProcess)}
				h.agent.lifetime, h.agent.endLifetime = context.WithCancel(t.Context())
				members = append(members, dbtest.Member{Server: database{p: h.agent}, Source: db.Source{Node: h.name, SemiSync: true}})
			}
			dbtest.RunFailover(t, members[0], members[1])
		})
	}
}
