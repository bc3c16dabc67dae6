package client

import (
	"strings"
	"testing"
	"time"
)

func TestNewConnector_ReportsAllInvalidOptions(t *testing.T) {
	good := Address("10.0.0.50:3306")
	for name, tt := range map[string]struct {
		o    Options
		want []string
	}{
		"empty options": {Options{}, []string{"Options.DSN", "Options.Source is missing"}},
		"the DSN names a server": {Options{DSN: "app:x@tcp(10.0.0.11:3306)/shop", Source: good},
			[]string{"contains the server address tcp(10.0.0.11:3306): remove it"}},
		"the DSN has harmful parameters": {Options{DSN: "app:x@/shop?checkConnLiveness=false&timeout=1m", Source: good},
			[]string{"dead connections; remove it", "timeout=1m0s, and Options.Wait is 10s"}},
		"a negative duration": {Options{DSN: "/", Source: good, Every: -time.Second}, []string{"must not be negative"}},
		"an address without a port": {Options{DSN: "/", Source: Address("10.0.0.50")},
			[]string{"\"10.0.0.50\" is not a valid host:port, such as 10.0.0.50:3306"}},
		"no agents": {Options{DSN: "/", Source: &Agents{}}, []string{"Agents.Hosts is empty"}},
		"agent hosts with a port and a duplicate": {Options{DSN: "/", Source: &Agents{Hosts: []string{"db1:7482", "db2", "db2"}, Port: 70000}},
			[]string{"\"db1:7482\" in Agents.Hosts is not a valid host", "db2 appears in Agents.Hosts twice", "Agents.Port is 70000"}},
		"no zone": {Options{DSN: "/", Source: &Zone{NameServers: []string{"10.0.0.11"}}},
			[]string{`Zone.Name is ""`, "\"10.0.0.11\" is not a valid host:port"}},
		"a label with its zone": {Options{DSN: "/", Source: &Zone{Name: "shop.test", PrimaryLabel: "rw.shop.test"}},
			[]string{`Zone.PrimaryLabel is "rw.shop.test"`}},
		"no servers": {Options{DSN: "/", Source: &Servers{MaxLag: -1}}, []string{"Servers.Addresses is empty", "Servers.MaxLag"}},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := NewConnector(tt.o)
			if err == nil {
				t.Fatal(c.Close())
			}
			for _, want := range tt.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%v\ndoes not contain %q", err, want)
				}
			}
		})
	}
}
