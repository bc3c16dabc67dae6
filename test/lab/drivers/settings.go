package drivers

import (
	"fmt"
	"net"
	"time"

	"github.com/baton-db/baton/internal/ops/advise"
)

// poolSize is that of every pool, and pause that of every worker.
const (
	poolSize = 3
	pause    = 100 // ms
)

// describe fills in what a client is told. Settings of the kernel are for its host: they are
// collected in sysctls.
func (b *Bench) describe(s *slot, sysctls map[string]string) error {
	host, port, err := s.way.at(b.lab)
	if err != nil {
		return err
	}
	user, password := b.lab.AppCredentials()
	s.client = Client{Kind: s.driver.Name, Host: host, Port: port, User: user, Password: password,
		Database: "app", Table: table, Pool: poolSize, Workers: s.driver.workers, Pause: pause}
	for _, n := range b.lab.DataNodes() {
		node, _, err := net.SplitHostPort(b.lab.DirectAddress(n))
		if err != nil {
			return fmt.Errorf("where %s is: %w", n, err)
		}
		s.client.Agents = append(s.client.Agents, node)
	}
	if s.settings == ByDefault {
		return nil
	}

	facts := advise.Facts{Lease: b.lab.LeaseDuration(), PrimaryAddresses: []advise.ConnectAddress{{Host: host, Port: port, Name: s.way.name}}}
	if s.way.name {
		facts.PrimaryAddresses[0].TTL = time.Second
	}
	s.client.Settings, err = settingsOf(s.driver.Advise, facts, sysctls)
	return err
}

// settingsOf are those that `baton advise` prints for some kinds of clients, by the place where
// they are written: of a pool, and of the driver below it.
func settingsOf(kinds []string, facts advise.Facts, sysctls map[string]string) (map[string]map[string]string, error) {
	settings := map[string]map[string]string{}
	for _, kind := range kinds {
		advice, err := advise.ForClient(kind, facts)
		if err != nil {
			return nil, fmt.Errorf("settings for %s: %w", kind, err)
		}
		for _, set := range advice.Settings {
			switch where := string(set.Where); set.Where {
			case advise.System:
				sysctls[set.Key] = set.Value
			case advise.Server: // the lab's servers have their defaults
			default:
				if settings[where] == nil {
					settings[where] = map[string]string{}
				}
				settings[where][set.Key] = set.Value
			}
		}
	}
	return settings, nil
}
