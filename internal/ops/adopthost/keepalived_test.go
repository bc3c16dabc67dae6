package adopthost

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
)

func TestCheckKeepalived_RefusesUnsafeTakeover(t *testing.T) {
	instance := func(addresses, more string) string {
		return "vrrp_instance db {\n interface eth0\n virtual_ipaddress {\n" + addresses + "\n }\n" + more + "\n}\n"
	}
	const vip, other = "192.0.2.50", "192.0.2.60"
	const batonCheck = "vrrp_script baton {\n script \"/usr/bin/baton check primary\"\n}\n"
	for name, tt := range map[string]struct {
		file                   string
		lacksVIP, lacksUnit    bool
		cause                  string
		isWarning, isTakenOver bool
	}{
		"the cluster's VIP":           {file: instance(vip, ""), isTakenOver: true},
		"the cluster has no VIP":      {file: instance(vip, ""), lacksVIP: true, cause: "the cluster has no VIP"},
		"keepalived follows Baton":    {file: batonCheck + instance(vip, ""), lacksVIP: true, cause: "keeps running", isWarning: true},
		"only another VIP":            {file: instance(other, ""), cause: "keeps running", isWarning: true},
		"an additional VIP":           {file: instance(vip+"\n"+other, ""), cause: "would also remove [" + other + "]"},
		"not in keepalived.service":   {file: instance(vip, ""), lacksUnit: true, cause: "keepalived.service"},
		"a script runs when it stops": {file: instance(vip, "notify_stop /bin/true"), cause: "notify_stop script", isTakenOver: true},
	} {
		t.Run(name, func(t *testing.T) {
			k := keepalived{file: filepath.Join(t.TempDir(), "keepalived.conf"), isUnit: !tt.lacksUnit}
			if err := os.WriteFile(k.file, []byte(tt.file), 0o600); err != nil {
				t.Fatal(err)
			}
			h := Host{Config: &config.Config{}}
			if !tt.lacksVIP {
				h.Config.Addresses = []config.Address{{Address: netip.MustParseAddr(vip)}}
			}
			managed, found := h.checkKeepalived([]keepalived{k})
			if (len(managed) > 0) != tt.isTakenOver {
				t.Errorf("Baton would take over %v", managed)
			}
			if tt.cause == "" && len(found) == 0 {
				return
			}
			if tt.cause == "" || len(found) != 1 || !strings.Contains(found[0].Cause, tt.cause) || found[0].IsWarning != tt.isWarning || found[0].Remedy == "" {
				t.Errorf("got %+v, want the cause %q (warning: %t)", found, tt.cause, tt.isWarning)
			}
		})
	}
}
