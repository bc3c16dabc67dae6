package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Zone is a [Source] that queries the name servers in Baton's agents directly, bypassing DNS
// caches. The agents' configuration must have a dns section. Zone returns IP addresses, so if TLS
// certificates are verified, the servers' certificates must contain those addresses.
type Zone struct {
	// Name is the DNS zone, as set in dns.zone in the agents' configuration.
	Name string
	// NameServers are the addresses of the agents' name servers, as host:port.
	NameServers []string
	// PrimaryLabel and ReplicasLabel are the values of dns.primary and dns.replicas. The defaults
	// are "primary" and "replicas".
	PrimaryLabel, ReplicasLabel string

	poller poller
}

func (z *Zone) validate() error {
	var errs []error
	if strings.Trim(z.Name, ".") == "" || strings.ContainsAny(z.Name, "/: ") {
		errs = append(errs, fmt.Errorf("Zone.Name is %q: use the DNS zone of the agents, such as shop.db.example.org", z.Name))
	}
	for _, label := range [][2]string{{"PrimaryLabel", z.PrimaryLabel}, {"ReplicasLabel", z.ReplicasLabel}} {
		if strings.ContainsAny(label[1], "./: ") {
			errs = append(errs, fmt.Errorf("the field Zone.%s is %q: use a single DNS label, without the zone", label[0], label[1]))
		}
	}
	return errors.Join(append(errs, validateHosts("Zone.NameServers", z.NameServers, validateHostPort))...)
}

var errNoRecords = errors.New("no DNS record exists at the moment")

// Primary implements [Source].
func (z *Zone) Primary(ctx context.Context) (string, error) {
	found, err := z.resolveServers(ctx, cmp.Or(z.PrimaryLabel, "primary"), errNoRecords)
	if err != nil {
		return "", fmt.Errorf("the zone %s has no primary: %w", z.Name, err)
	}
	return found[0], nil
}

// Replicas implements [Source].
func (z *Zone) Replicas(ctx context.Context) ([]string, error) {
	return z.resolveServers(ctx, cmp.Or(z.ReplicasLabel, "replicas"), nil)
}

// resolveServers returns the servers that a name resolves to, using the first successful response
// of a name server. If errIfEmpty is not nil, an empty response counts as a failure with that
// error.
func (z *Zone) resolveServers(ctx context.Context, name string, errIfEmpty error) ([]string, error) {
	return queryUntilFirstSuccess(ctx, &z.poller, z.NameServers, func(ctx context.Context, at string) ([]string, error) {
		found, err := z.queryNameServer(ctx, at, name)
		if err == nil && len(found) == 0 {
			err = errIfEmpty
		}
		return found, err
	})
}

func (z *Zone) queryNameServer(ctx context.Context, nameServer, name string) ([]string, error) {
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, nameServer)
	}}
	_, entries, err := r.LookupSRV(ctx, "mysql", "tcp", name+"."+strings.Trim(z.Name, ".")+".")
	var missing *net.DNSError
	if errors.As(err, &missing) && missing.IsNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var found []string
	for _, e := range entries {
		addresses, err := r.LookupNetIP(ctx, "ip", e.Target)
		if err != nil {
			return nil, err
		}
		found = append(found, net.JoinHostPort(addresses[0].Unmap().String(), strconv.Itoa(int(e.Port))))
	}
	slices.Sort(found)
	return found, nil
}
