package lab

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab/network"
)

// section is one block of the configuration file.
type section = map[string]any

// config is the configuration file of a node. The hosts of a lab share
// one file system, so paths differ where on real hosts they would not.
func (a *Agents) config(node string) section {
	var nodes, addresses []section
	for _, n := range a.Nodes() {
		entry := section{"name": n, "role": "data", "address": a.address(n)}
		if n == witnessName {
			entry["role"] = "witness"
		}
		if site := a.siteOf(n); site != "" {
			entry["site"] = site
		}
		nodes = append(nodes, entry)
	}

	for _, at := range a.Addresses() {
		virtual := section{"address": at.String(), "interface": network.Card(at)}
		if a.VirtualMAC {
			virtual["mac"] = "auto"
		}
		addresses = append(addresses, virtual)
	}

	password := func(name string) string { return a.path("secrets", name+".password") }
	keeper := section{"peer_port": PeerPort}
	if a.Store == StoreExternal {
		keeper = section{"endpoints": a.storeEndpoints(), "tls": a.storeTLS()}
	}
	detection := section{}
	if a.ClientNet {
		detection["track"] = []section{{"interface": "eth1", "gateway": "10.77.2.1"}}
	}
	durability := section{}
	if a.Async {
		durability["mode"] = string(cluster.Async)
		if a.BackFill != "" {
			durability["back_fill"] = a.BackFill
		}
	}

	server := section{
		"flavor": a.Flavor, "port": Port, "socket": a.socket(node),
		"binlog_program": a.program(a.words().binlog),
		"user":           agentUser, "password_file": password("agent"),
		"replication": section{"user": replicationUser, "password_file": password("repl")},
		"probe":       section{"user": probeUser, "password_file": password("probe")},
		"start":       []string{a.Binary, "lab", "server", "start", node, "--dir", a.Dir, "--name", a.Name},
		"stop":        []string{a.Binary, "lab", "server", "stop", node, "--dir", a.Dir, "--name", a.Name},
		"datadir":     a.dataDir(node),
		"program":     []string{a.Program, "--defaults-file=" + a.path(node, "my.cnf")},
	}

	if a.Hardened {
		replication := server["replication"].(section)
		replication["tls"], replication["ca"] = true, a.ServerCA()
	}

	config := section{
		"node": node, "cluster": clusterName, "profile": a.Profile, "mode": string(a.modeOf(node)),
		"data_dir": a.path(node, "state"), "run_dir": filepath.Dir(a.ControlSocket(node)),
		"nodes": nodes, "addresses": addresses, "endpoints": a.entries(),
		"store": keeper, "peer": section{"port": LinkPort},
		"tls": section{"ca": a.path("tls", "ca.crt"), "cert": a.path("tls", node+".crt"),
			"key": a.path("tls", node+".key")},
		"server":     server,
		"detection":  detection,
		"durability": durability,
		"log":        section{"level": "debug"},
		"drills":     true,
		"http":       section{"listen": []string{fmt.Sprintf("%s:%d", a.address(node), HTTPPort)}},
	}

	if !a.Defaults {
		server["extra_port"] = Port + 1
		// What is done with a diverged server is each test's business.
		rejoin := section{"acknowledged": "hold", "unacknowledged": "hold"}
		if a.Rewind {
			rejoin["unacknowledged"] = "rewind"
		}
		config["rejoin"] = rejoin
		// A bench breaks things again and again.
		config["automation"] = section{"cool_down": "0s", "max_per_hour": 0}
	}

	if a.Readers {
		config["readers"] = a.readers()
	}
	a.endpoints.configure(config)
	for _, block := range a.Without {
		delete(config, block)
	}
	return config
}

// readersLag is how far a replica may be behind that readers are led to.
const readersLag = "2s"

// readers is the agents' configuration of them: nobody has one while no replica is well.
func (a *Agents) readers() section {
	var all []section
	for _, at := range a.ReaderAddresses() {
		all = append(all, section{"address": at.String(), "interface": network.Card(at)})
	}
	return section{"addresses": all, "max_lag": readersLag, "no_replica": "nobody"}
}

// entries is the agents' configuration of what leads clients beside addresses.
func (a *Agents) entries() []section {
	all := slices.Clone(a.Entries)
	if a.Store == StoreExternal {
		all = append(all, section{"name": AppEndpoint, "check": "1s",
			"etcd": section{"endpoints": a.storeEndpoints(), "key": appKey, "tls": a.storeTLS()}})
	}
	return all
}

func (a *Agents) writeConfig(node string) error {
	b, err := yaml.Marshal(a.config(node))
	if err != nil {
		return fmt.Errorf("write the configuration of %s: %w", node, err)
	}
	return writeFile(a.ConfigFile(node), b, 0o640)
}

// writeSecrets puts the passwords where the agents read them.
func (a *Agents) writeSecrets() error {
	for name, secret := range map[string]string{
		"agent": a.Secrets.Agent, "repl": a.Secrets.Replication, "probe": a.Secrets.Probe, "app": a.Secrets.App,
	} {
		if err := writeFile(a.path("secrets", name+".password"), []byte(secret+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// writeCertificates makes a certificate authority and one certificate for each
// node, as `baton init` does.
func (a *Agents) writeCertificates() error {
	now := time.Now()
	if a.CertificatesLast > 0 {
		now = now.Add(a.CertificatesLast - pki.Validity) // as if they had been made so long ago
	}
	authority, err := pki.NewAuthority(clusterName, now)
	if err != nil {
		return err
	}
	if err := authority.KeyPair().Write(a.path("tls", "ca.crt"), a.path("tls", "ca.key")); err != nil {
		return err
	}
	for _, n := range append(a.Nodes(), a.StoreHosts()...) {
		pair, err := authority.Issue(n, []netip.Addr{a.host(n).IPv4(), a.host(n).IPv6()}, now)
		if err != nil {
			return err
		}
		if err := pair.Write(a.path("tls", n+".crt"), a.path("tls", n+".key")); err != nil {
			return err
		}
	}
	return nil
}
