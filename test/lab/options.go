package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/internal/db/drivers"
)

// Who moves the primary in a lab.
const (
	ByBaton      = "baton"
	ByKeepalived = "keepalived" // the yardstick
	ByNobody     = "nobody"     // servers and hosts only
)

// Options describe a lab. Zero values mean the defaults given.
type Options struct {
	Name    string `json:"name"`    // "lab"; part of the names of its namespaces
	Dir     string `json:"dir"`     // /var/lib/baton-lab/<name>
	Binary  string `json:"binary"`  // the baton to run; the one beside this program, or on the PATH
	Profile string `json:"profile"` // "fast"; with Defaults "balanced"
	Flavor  string `json:"flavor"`  // of the servers; "mariadb"
	Program string `json:"program"` // the servers'; found on this machine
	Manager string `json:"manager"` // ByBaton
	Servers int    `json:"servers"` // data nodes, 2 to 7; 3, with a witness 2
	Witness bool   `json:"witness"` // with w1
	// Sites are those of the nodes, in order, the witness last; empty: there are none.
	Sites  []string `json:"sites,omitempty"`
	Store  string   `json:"store"`  // StoreEmbedded
	Routed bool     `json:"routed"` // with a client rc behind a router rt
	// Uplinks gives the nodes, the witness too, a second card in another network.
	Uplinks bool `json:"uplinks,omitempty"`
	// ClientNet gives the clients a network of their own, which neither the store
	// nor replication uses, behind eth1 of the nodes. They track it.
	ClientNet bool `json:"client_net"`
	// Disks gives every server a disk of its own, a file system on a loop device.
	Disks bool `json:"disks"`
	Async bool `json:"async"` // commits wait for nobody (durability.mode: async)
	// BackFill is durability.back_fill, where commits wait for nobody; empty: as it is
	// by default.
	BackFill string `json:"back_fill"`
	// Endpoints are the names of more ways to the primary, beside the virtual addresses.
	Endpoints []string `json:"roads,omitempty"`
	// Readers gives the lab virtual addresses for readers, which are on replicas.
	Readers bool `json:"readers,omitempty"`
	// VirtualMAC gives the virtual addresses link-layer addresses that move with them.
	VirtualMAC bool `json:"virtual_mac,omitempty"`
	// Entries are more entries of the agents' endpoints:, for servers that whoever
	// builds the lab brings.
	Entries []map[string]any `json:"endpoints,omitempty"`

	// Defaults leaves everything at its default that `baton init` and `baton setup` leave
	// there: limits of failovers, what becomes of diverged servers, the servers' options.
	// Clients' accounts have all privileges, some of them on everything.
	Defaults bool `json:"defaults,omitempty"`
	// Hardened makes the servers refuse plain text (require_secure_transport, REQUIRE SSL) and
	// gives them certificates of their own CA, which the agents' files name.
	Hardened bool `json:"hardened,omitempty"`
	// AdoptTLS is Adopt with channels that use TLS and client certificates (REQUIRE X509).
	// The agents' files do not mention TLS.
	AdoptTLS bool `json:"adopt_tls,omitempty"`
	// HostNames lets the nodes and their servers resolve the nodes' names. The servers'
	// certificates then contain names instead of addresses.
	HostNames bool `json:"host_names,omitempty"`
	// CertificatesLast is for how long the agents' certificates are valid; 0: for years.
	CertificatesLast time.Duration `json:"certificates_last,omitempty"`
	// Agent is the program that the agents run, if it is another one than Binary.
	Agent string `json:"agent,omitempty"`
	// Without are blocks that the agents' files do not have.
	Without []string `json:"without,omitempty"`
	// Settings are more lines of every server's option file.
	Settings []string `json:"settings,omitempty"`

	Rewind  bool `json:"rewind"`  // a diverged server is rewound if no client was told (rejoin.unacknowledged: rewind)
	Adopt   bool `json:"adopt"`   // set replication up by hand first, and let Baton take it over
	Observe bool `json:"observe"` // the same, with agents that only observe
}

// Where the record of a lab is kept.
const (
	StoreEmbedded = "embedded" // in the agents
	StoreExternal = "external" // by etcd's own server, on three hosts of its own
)

// BaseDir is where labs live unless they are told otherwise.
const BaseDir = "/var/lib/baton-lab"

var nameForm = regexp.MustCompile(`^[a-z0-9]{1,12}$`)

// withDefaults fills in what is not given and refuses what cannot be.
func (o Options) withDefaults() (Options, error) {
	or := func(v *string, d string) {
		if *v == "" {
			*v = d
		}
	}

	or(&o.Name, "lab")
	o.Adopt = o.Adopt || o.AdoptTLS
	if o.Defaults {
		or(&o.Profile, string(config.Balanced))
	}
	or(&o.Profile, "fast")
	or(&o.Manager, ByBaton)
	or(&o.Flavor, config.MariaDB)
	or(&o.Store, StoreEmbedded)
	var err error
	if o, err = o.withEndpoints(); err != nil {
		return o, err
	}
	if o.Servers == 0 {
		o.Servers = 3
		if o.Witness {
			o.Servers = 2
		}
	}

	or(&o.Dir, filepath.Join(BaseDir, o.Name))
	if o.Binary == "" {
		if o.Binary, err = theBaton(); err != nil {
			return o, err
		}
	}

	if _, err := drivers.ForFlavor(o.Flavor); err != nil {
		return o, err
	}
	switch {
	case !nameForm.MatchString(o.Name):
		return o, fmt.Errorf("lab name %q: use one to twelve of a-z and 0-9, it becomes part of namespace names", o.Name)
	case !slices.Contains([]string{ByBaton, ByKeepalived, ByNobody}, o.Manager):
		return o, fmt.Errorf("manager %q: use %s, %s or %s", o.Manager, ByBaton, ByKeepalived, ByNobody)
	case !slices.Contains([]string{"short", "fast", "balanced", "wan"}, o.Profile):
		return o, fmt.Errorf("profile %q: use short, fast, balanced or wan", o.Profile)
	case o.Servers < 2 || o.Servers > len(dataNodes):
		return o, fmt.Errorf("%d servers: use 2 to %d", o.Servers, len(dataNodes))
	case len(o.Sites) > 0 && len(o.Sites) != len((&Layout{Options: o}).Nodes()):
		return o, fmt.Errorf("%d sites for %d nodes: name that of each node in order, the witness last, such as a,a,b,b,c",
			len(o.Sites), len((&Layout{Options: o}).Nodes()))
	case !slices.Contains([]string{StoreEmbedded, StoreExternal}, o.Store):
		return o, fmt.Errorf("store %q: use %s or %s", o.Store, StoreEmbedded, StoreExternal)
	case o.Manager == ByBaton && o.Servers == 2 && !o.Witness:
		return o, errors.New("two nodes have no majority when one is lost: add the witness")
	case o.Manager != ByBaton && (o.Readers || o.VirtualMAC):
		return o, fmt.Errorf("nobody but %s moves addresses for readers, or with a link-layer address of their own: leave them out with %s", ByBaton, o.Manager)
	case o.Hardened && (o.Manager == ByKeepalived || len(o.Endpoints) > 0):
		return o, errors.New("a hardened lab has neither keepalived nor endpoints: their checks do not use TLS")
	case o.Defaults && (o.Async || o.Rewind):
		return o, errors.New("what commits wait for, and what becomes of diverged servers, is at its default, too")
	case o.ClientNet && (o.Routed || o.Manager == ByKeepalived):
		return o, errors.New("a network of the clients' own goes neither with a router nor with keepalived")
	case o.Manager == ByKeepalived && o.Flavor != config.MariaDB:
		return o, fmt.Errorf("keepalived, the yardstick, moves servers of flavor %s only, not %s", config.MariaDB, o.Flavor)
	}

	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return o, fmt.Errorf("lab directory %s: %w", o.Dir, err)
	}
	if o.Binary, err = filepath.Abs(o.Binary); err != nil {
		return o, fmt.Errorf("baton binary %s: %w", o.Binary, err)
	}

	// sun_path holds 107 bytes, and the sockets lie below this.
	if len(o.Dir) > 60 {
		return o, fmt.Errorf("lab directory %s: unix sockets below it would have too long a path; use one of at most 60 bytes", o.Dir)
	}
	return o, nil
}

// withEndpoints gives a lab what its endpoints need of it.
func (o Options) withEndpoints() (Options, error) {
	endpoints, err := endpointsOf(AllEndpoints(), o.Endpoints)
	if err != nil || len(endpoints) == 0 {
		return o, err
	}
	if o.Manager != "" && o.Manager != ByBaton {
		return o, fmt.Errorf("nobody but %s leads endpoints: leave them out with %s", ByBaton, o.Manager)
	}
	if o.ClientNet {
		return o, errors.New("endpoints do not go with a network of the clients' own")
	}
	o.Endpoints = nil
	for _, r := range endpoints {
		o.Endpoints = append(o.Endpoints, r.Name)
		o.Witness = o.Witness || r.witness
		o.Routed = o.Routed || r.router
		o.Uplinks = o.Uplinks || r.uplinks
	}
	return o, nil
}

// theBaton is the one that was built or installed together with this program, or else one on
// the PATH. Where there is none, Check says so.
func theBaton() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find this program's own file: %w", err)
	}
	if found, err := exec.LookPath(serverbin.ToolPath(self, "baton")); err == nil {
		return found, nil
	}
	return filepath.Join(filepath.Dir(self), "baton"), nil
}

// ErrOptions says that what was asked for is no lab that could be built.
var ErrOptions = errors.New("no such lab can be built")
