package agent

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

func TestTLSMode_RequiresTLSOnlyIfItIsKnownToWork(t *testing.T) {
	usable := cluster.ConnectionFact{Support: cluster.TLSUsable}
	unverified := cluster.ConnectionFact{Support: cluster.TLSUnverified}
	for name, tt := range map[string]struct {
		configured, lacksCA bool
		own, server         cluster.ConnectionFact
		want                dbtls.Mode
	}{
		"not configured":    {false, false, usable, usable, dbtls.OnDemand},
		"adopted TLS":       {false, false, cluster.ConnectionFact{Encrypted: true}, usable, dbtls.Preferred},
		"configured":        {true, false, usable, usable, dbtls.Required},
		"witness":           {true, false, cluster.ConnectionFact{}, usable, dbtls.Required},
		"witness lacks CA":  {true, true, cluster.ConnectionFact{}, usable, dbtls.Preferred},
		"earlier agent":     {true, false, usable, cluster.ConnectionFact{}, dbtls.Preferred},
		"wrong certificate": {true, false, usable, unverified, dbtls.Preferred},
		"wrong CA here":     {true, false, unverified, usable, dbtls.Preferred},
	} {
		facts := map[cluster.NodeName]cluster.Fact{"db1": {Server: cluster.ServerFact{Connection: tt.own}},
			"db2": {Server: cluster.ServerFact{Connection: tt.server}}}
		if got := tlsMode(tt.configured, tt.lacksCA, "db1", "db2", facts); got != tt.want {
			t.Errorf("%s: got mode %d, want %d", name, got, tt.want)
		}
	}
}

func TestWithLocalFiles_ReplacesMissingTLSFiles(t *testing.T) {
	dir := t.TempDir()
	here, gone := filepath.Join(dir, "here"), filepath.Join(dir, "gone")
	if err := os.WriteFile(here, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	own := cluster.ChannelTLS{CA: "/own-ca", Cert: "/own-cert", Key: "/own-key"}
	for _, tt := range [][3]cluster.ChannelTLS{
		{{CA: here, Cert: here, Key: here}, own, {CA: here, Cert: here, Key: here}},
		{{CA: gone, Cert: here, Key: gone}, own, own},
		{{Verify: true, CA: gone}, {}, {Verify: true, CA: gone}},
	} {
		if got := withLocalTLSFiles(tt[0], tt[1]); got != tt[2] {
			t.Errorf("%+v: got %+v, want %+v", tt[0], got, tt[2])
		}
	}
}
