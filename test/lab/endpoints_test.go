package lab

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestOptions_AddOrCheckWhatEndpointsRequire(t *testing.T) {
	for name, tt := range map[string]struct {
		options         Options
		endpoints       string
		witness, routed bool
		servers         int
		refused         string
	}{
		"no endpoints":            {servers: 3},
		"DNS needs no extra host": {options: Options{Endpoints: []string{"dns"}}, endpoints: "dns", servers: 3},
		"nginx enables the witness": {options: Options{Endpoints: []string{"nginx", "dns", "nginx"}},
			endpoints: "nginx dns", witness: true, servers: 2},
		"BGP needs a router": {options: Options{Endpoints: []string{"frr"}},
			endpoints: "frr", routed: true, servers: 3},
		"all excludes opt-in endpoints": {options: Options{Endpoints: []string{"all"}},
			endpoints: "dns zone haproxy checks nginx zookeeper webhook template frr route keepalived",
			witness:   true, routed: true, servers: 2},
		"unknown endpoint": {options: Options{Endpoints: []string{"dns", "hapoxy"}},
			refused: "unknown endpoint \"hapoxy\"; use any of dns, "},
		"MySQL Router requested by name": {options: Options{Endpoints: []string{"mysqlrouter"}},
			endpoints: "mysqlrouter", witness: true, servers: 2},
		"two BFD implementations conflict": {options: Options{Endpoints: []string{"frr", "bgp"}},
			refused: "endpoints bgp and frr cannot be used together"},
		"endpoints require Baton as manager": {options: Options{Endpoints: []string{"dns"}, Manager: ManagerKeepalived},
			refused: "only baton supports endpoints"},
		"endpoints conflict with a separate client network": {options: Options{Endpoints: []string{"dns"}, ClientNet: true},
			refused: "endpoints cannot be combined with"},
		"options of a saved lab remain valid": {options: Options{Endpoints: []string{"frr"}, Routed: true, Servers: 3},
			endpoints: "frr", routed: true, servers: 3},
		"three servers and a witness are fine": {options: Options{Endpoints: []string{"nginx"}, Servers: 3},
			endpoints: "nginx", witness: true, servers: 3},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := tt.options.withDefaults()
			if tt.refused != "" {
				if err == nil || !strings.Contains(err.Error(), tt.refused) {
					t.Errorf("got error %v, want %q", err, tt.refused)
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

// TestAgentConfig_ValidForEveryEndpoint checks that the generated agent configuration loads with
// each endpoint and with all of them together. Reader VIPs and virtual MAC addresses are enabled.
func TestAgentConfig_ValidForEveryEndpoint(t *testing.T) {
	for _, name := range append(EndpointNames(), AllEndpointsKeyword) {
		t.Run(name, func(t *testing.T) {
			dir := testsuite.ShortTempDir(t)
			// The lab directory must have a short path. This lab is never created, so a placeholder
			// is enough.
			o, err := Options{Endpoints: []string{name}, Dir: "/nowhere", Readers: true, VirtualMAC: true}.withDefaults()
			if err != nil {
				t.Fatal(err)
			}
			o.Dir = dir
			l := newLab(&Layout{Options: o, Secrets: newSecrets()})
			built, err := l.Agents.buildConfig("db1")
			if err != nil {
				t.Fatal(err)
			}
			b, err := yaml.Marshal(built)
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
				t.Errorf("unexpected reader VIPs %v or writer VIPs %v", c.Readers.Addresses, c.Addresses)
			}
			var want, got []string
			for _, r := range l.Endpoints.All() {
				if r.EntryName() != "" {
					want = append(want, r.EntryName())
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

func TestMissingRequirements_NamePackageToInstall(t *testing.T) {
	t.Setenv("PATH", testsuite.ShortTempDir(t))
	r := Endpoint{Name: "dns", requirements: []requirement{{file: "no-such-named", debianPackage: "bind9"},
		{file: "/no/such/module.so", debianPackage: "libnginx-mod-stream"}, {file: "/dev/null", debianPackage: "base"}}}
	var got []string
	for _, err := range r.missingRequirements() {
		got = append(got, err.Error())
	}
	want := []string{
		"endpoint dns needs no-such-named: install the package bind9",
		"endpoint dns needs /no/such/module.so: install the package libnginx-mod-stream",
	}
	if !slices.Equal(got, want) {
		t.Errorf("unexpected errors: %q", got)
	}
}
