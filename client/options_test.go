package client

import (
	"strings"
	"testing"
	"time"
)

func TestWhatIsWrongWithTheOptionsIsSaidAtOnce(t *testing.T) {
	good := Address("10.0.0.50:3306")
	for name, tt := range map[string]struct {
		o    Options
		want []string
	}{
		"nothing is given": {Options{}, []string{"Options.DSN", "Options.Source is missing"}},
		"the DSN names a server": {Options{DSN: "app:x@tcp(10.0.0.11:3306)/shop", Source: good},
			[]string{"names the server tcp(10.0.0.11:3306): leave that out"}},
		"the DSN defeats the purpose": {Options{DSN: "app:x@/shop?checkConnLiveness=false&timeout=1m", Source: good},
			[]string{"dead connections; remove it", "timeout=1m0s, and Options.Wait is 10s"}},
		"a time is less than none": {Options{DSN: "/", Source: good, Every: -time.Second}, []string{"cannot be less than 0"}},
		"an address without a port": {Options{DSN: "/", Source: Address("10.0.0.50")},
			[]string{`"10.0.0.50" is no host with a port, such as 10.0.0.50:3306`}},
		"no agents": {Options{DSN: "/", Source: &Agents{}}, []string{"Agents.Hosts is empty"}},
		"agents with ports, and twice": {Options{DSN: "/", Source: &Agents{Hosts: []string{"db1:7482", "db2", "db2"}, Port: 70000}},
			[]string{`"db1:7482" in Agents.Hosts is no host`, "db2 is in Agents.Hosts twice", "Agents.Port is 70000"}},
		"no zone": {Options{DSN: "/", Source: &Zone{NameServers: []string{"10.0.0.11"}}},
			[]string{`Zone.Name is ""`, `"10.0.0.11" is no host with a port`}},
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
					t.Errorf("%v\nlacks %q", err, want)
				}
			}
		})
	}
}
