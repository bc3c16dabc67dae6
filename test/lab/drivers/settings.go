package drivers

import (
	"fmt"
	"net"
	"time"

	"github.com/baton-db/baton/internal/ops/advise"
)

// The size of every connection pool, and the pause of every worker between writes.
const (
	poolSize      = 3
	workerPauseMS = 100 // milliseconds
)

// configureClient fills in the ClientConfig of a case. Kernel settings apply to the whole host, so
// it collects them in sysctls.
func (b *Bench) configureClient(s *benchCase, sysctls map[string]string) error {
	host, port, err := s.accessMethod.hostPort(b.lab)
	if err != nil {
		return err
	}
	user, password := b.lab.AppCredentials()
	s.client = ClientConfig{Kind: s.driver.Name, Host: host, Port: port, User: user, Password: password,
		Database: "app", Table: writesTable, Pool: poolSize, Workers: s.driver.workers, Pause: workerPauseMS}
	for _, n := range b.lab.DataNodes() {
		node, _, err := net.SplitHostPort(b.lab.DirectAddress(n))
		if err != nil {
			return fmt.Errorf("parse the address of %s: %w", n, err)
		}
		s.client.Agents = append(s.client.Agents, node)
	}
	if s.settings == DefaultSettings {
		return nil
	}

	facts := advise.ClusterInfo{Lease: b.lab.LeaseDuration(), PrimaryAddresses: []advise.ConnectAddress{{Host: host, Port: port, Name: s.accessMethod.usesDNS}}}
	if s.accessMethod.usesDNS {
		facts.PrimaryAddresses[0].TTL = time.Second
	}
	s.client.Settings, err = advisedDriverSettings(s.driver.AdviceKinds, facts, sysctls)
	return err
}

// advisedDriverSettings returns the settings that `baton advise` prints for the given client kinds,
// such as a pool and its driver. They are grouped by where they are configured.
func advisedDriverSettings(kinds []string, facts advise.ClusterInfo, sysctls map[string]string) (map[string]map[string]string, error) {
	settings := map[string]map[string]string{}
	for _, kind := range kinds {
		advice, err := advise.RecommendClientSettings(kind, facts)
		if err != nil {
			return nil, fmt.Errorf("settings for %s: %w", kind, err)
		}
		for _, set := range advice.Settings {
			switch where := string(set.Where); set.Where {
			case advise.System:
				sysctls[set.Key] = set.Value
			case advise.Server: // the lab's servers keep their defaults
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
