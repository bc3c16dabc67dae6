package lab

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/config"
)

func TestWhatEndpointsNeedOfALab(t *testing.T) {
	for name, tt := range map[string]struct {
		ask             Options
		endpoints       string
		witness, routed bool
		servers         int
		refused         string
	}{
		"none asked for":       {servers: 3},
		"a name needs nothing": {ask: Options{Endpoints: []string{"dns"}}, endpoints: "dns", servers: 3},
		"nginx is on the witness's host": {ask: Options{Endpoints: []string{"nginx", "dns", "nginx"}},
			endpoints: "nginx dns", witness: true, servers: 2},
		"BGP needs a router": {ask: Options{Endpoints: []string{"frr"}},
			endpoints: "frr", routed: true, servers: 3},
		"all of them but those by name only": {ask: Options{Endpoints: []string{"all"}},
			endpoints: "dns zone haproxy checks nginx zookeeper webhook template frr route keepalived",
			witness:   true, routed: true, servers: 2},
		"one that there is not": {ask: Options{Endpoints: []string{"dns", "hapoxy"}},
			refused: "no endpoint is called \"hapoxy\"; there are dns, "},
		"MySQL Router has to be asked for": {ask: Options{Endpoints: []string{"mysqlrouter"}},
			endpoints: "mysqlrouter", witness: true, servers: 2},
		"two that speak BFD on the same host": {ask: Options{Endpoints: []string{"frr", "bgp"}},
			refused: "a lab has the endpoint bgp or frr, not both"},
		"nobody would lead them": {ask: Options{Endpoints: []string{"dns"}, Manager: ByKeepalived},
			refused: "nobody but baton leads endpoints"},
		"the clients are in another network": {ask: Options{Endpoints: []string{"dns"}, ClientNet: true},
			refused: "endpoints do not go with"},
		"a lab that was saved with its endpoints": {ask: Options{Endpoints: []string{"frr"}, Routed: true, Servers: 3},
			endpoints: "frr", routed: true, servers: 3},
		"three servers and a witness are fine": {ask: Options{Endpoints: []string{"nginx"}, Servers: 3},
			endpoints: "nginx", witness: true, servers: 3},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := tt.ask.withDefaults()
			if tt.refused != "" {
				if err == nil || !strings.Contains(err.Error(), tt.refused) {
					t.Errorf("it said %v, want %q", err, tt.refused)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if strings.Join(got.Endpoints, " ") != tt.endpoints || got.Witness != tt.witness ||
				got.Routed != tt.routed || got.Servers != tt.servers {
				t.Errorf("endpoints %v, witness %t, routed %t, %d servers", got.Endpoints, got.Witness, got.Routed, got.Servers)
			}
		})
	}
}

// TestAgentsTakeTheConfigurationOfEveryEndpoint: one by one, and all at once, with addresses
// for readers and link-layer addresses that move.
func TestAgentsTakeTheConfigurationOfEveryEndpoint(t *testing.T) {
	for _, name := range append(EndpointNames(), EveryEndpoint) {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			// A lab's own directory has to be short; this one is never built.
			o, err := Options{Endpoints: []string{name}, Dir: "/nowhere", Readers: true, VirtualMAC: true}.withDefaults()
			if err != nil {
				t.Fatal(err)
			}
			o.Dir = dir
			l := assemble(&Layout{Options: o, Secrets: newSecrets()})
			b, err := yaml.Marshal(l.Agents.config("db1"))
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(dir, "baton.yaml")
			if err := os.WriteFile(file, b, 0o600); err != nil {
				t.Fatal(err)
			}
			c, found := config.Load(file)
			if err := found.Err(); err != nil {
				t.Fatalf("%v\n%s", err, b)
			}
			if len(c.Readers.Addresses) != 2 || len(c.Addresses) == 0 || c.Addresses[0].MAC != config.AutoMAC {
				t.Errorf("for readers %v, and %v", c.Readers.Addresses, c.Addresses)
			}
			var want, got []string
			for _, r := range l.Endpoints.All() {
				if r.Entry() != "" {
					want = append(want, r.Entry())
				}
			}

			for _, e := range c.Endpoints {
				got = append(got, e.Name)
			}
			if !slices.Equal(got, want) {
				t.Errorf("endpoints %v, want %v", got, want)
			}
		})
	}
}

func TestEveryProgramThatIsMissingIsNamedWithItsPackage(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	r := Endpoint{Name: "dns", needs: []need{{file: "no-such-named", pack: "bind9"},
		{file: "/no/such/module.so", pack: "libnginx-mod-stream"}, {file: "/dev/null", pack: "base"}}}
	var said []string
	for _, err := range r.lacks() {
		said = append(said, err.Error())
	}
	want := []string{
		"the endpoint dns needs no-such-named: install the package bind9",
		"the endpoint dns needs /no/such/module.so: install the package libnginx-mod-stream",
	}
	if !slices.Equal(said, want) {
		t.Errorf("it said %q", said)
	}
}
