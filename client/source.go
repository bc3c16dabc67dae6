package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
)

// A Source discovers the servers of a cluster. Its methods must be safe for concurrent use, and
// must return promptly when the context ends.
type Source interface {
	// Primary returns the writable server as host:port, or an error that explains why none is
	// known.
	Primary(ctx context.Context) (string, error)
	// Replicas returns the servers that can be used for reads, as host:port. The list can be empty.
	Replicas(ctx context.Context) ([]string, error)
}

// Address is a [Source] for one host:port that always points to the primary, such as a VIP, a
// proxy or a DNS name. It polls nothing and knows no replicas.
type Address string

// Primary implements [Source].
func (a Address) Primary(context.Context) (string, error) { return string(a), nil }

// Replicas implements [Source].
func (a Address) Replicas(context.Context) ([]string, error) { return nil, nil }

func (a Address) validate() error { return validateHostPort(string(a)) }

func validateHostPort(s string) error {
	if host, port, err := net.SplitHostPort(s); err != nil || host == "" || port == "" {
		return fmt.Errorf("%q is not a valid host:port, such as 10.0.0.50:3306", s)
	}
	return nil
}

// validateHosts checks that list is not empty and has no duplicates, and calls validateEntry for
// every entry.
func validateHosts(field string, list []string, validateEntry func(string) error) error {
	if len(list) == 0 {
		return fmt.Errorf("%s is empty: list all servers of the cluster", field)
	}
	var errs []error
	seen := map[string]bool{}
	for _, s := range list {
		if err := validateEntry(s); err != nil {
			errs = append(errs, err)
		}
		if seen[s] {
			errs = append(errs, fmt.Errorf("address %s appears in %s twice", s, field))
		}
		seen[s] = true
	}
	return errors.Join(errs...)
}

// forEachServerConcurrently calls do for each server concurrently, and waits for all calls.
func forEachServerConcurrently(servers []string, do func(i int, server string)) {
	var all sync.WaitGroup
	for i, server := range servers {
		all.Add(1)
		go func() {
			defer all.Done()
			do(i, server)
		}()
	}
	all.Wait()
}
