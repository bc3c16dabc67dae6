package config

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAgentURL_PrefersAddressThatOtherHostsReach(t *testing.T) {
	for listen, want := range map[string]string{
		"":                         "",
		"0.0.0.0:7482":             "https://10.0.0.11:7482",
		"127.0.0.1:1 [fd77::11]:2": "https://[fd77::11]:2",
		"10.9.0.11:1 10.0.0.11:2":  "https://10.0.0.11:2",
		"10.0.0.11:1 10.9.0.11:2":  "https://10.0.0.11:1",
		"10.9.0.11:1 127.0.0.1:2":  "https://10.9.0.11:1",
	} {
		c := Config{Node: "db1", Nodes: []Node{{Name: "db1", Address: netip.MustParseAddr("10.0.0.11")}},
			HTTP: HTTP{Listen: strings.Fields(listen)}, TLS: TLS{Cert: "db1.crt"}}
		if got := c.AgentURL(); got != want {
			t.Errorf("http.listen %q: got %q, want %q", listen, got, want)
		}
		if c.TLS.Cert = ""; c.AgentURL() != strings.Replace(want, "https", "http", 1) {
			t.Errorf("http.listen %q without a certificate: got %q", listen, c.AgentURL())
		}
	}
}
