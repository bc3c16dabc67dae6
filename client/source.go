package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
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

func (a Address) check() error { return hostPort(string(a)) }

func hostPort(s string) error {
	if host, port, err := net.SplitHostPort(s); err != nil || host == "" || port == "" {
		return fmt.Errorf("%q is no host with a port, such as 10.0.0.50:3306", s)
	}
	return nil
}

// hosts checks a list of them.
func hosts(field string, list []string, each func(string) error) error {
	if len(list) == 0 {
		return fmt.Errorf("%s is empty: name all servers of the cluster", field)
	}
	var wrong []error
	seen := map[string]bool{}
	for _, s := range list {
		if err := each(s); err != nil {
			wrong = append(wrong, err)
		}
		if seen[s] {
			wrong = append(wrong, fmt.Errorf("%s is in %s twice", s, field))
		}
		seen[s] = true
	}
	return errors.Join(wrong...)
}

// inParallel calls do for each server concurrently, and waits for all calls.
func inParallel(servers []string, do func(i int, server string)) {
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

// straggle is how long somebody may take to answer once another one has: a host that is gone
// is not to hold up the question to the others, who may know more a moment later.
const straggle = 20 * time.Millisecond

// first asks several at once, and returns the first answer that is no error; else all errors.
func first[T any](ctx context.Context, ask []func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		value T
		err   error
	}
	answers := make(chan answer, len(ask))
	for _, f := range ask {
		go func() {
			value, err := f(ctx)
			answers <- answer{value, err}
		}()
	}

	var why []string
	var late <-chan time.Time
	for range ask {
		select {
		case a := <-answers:
			if a.err == nil {
				return a.value, nil
			}
			why = append(why, a.err.Error())
			if late == nil {
				late = time.After(straggle)
			}
			continue
		case <-late:
			why = append(why, "the others do not answer")
		}
		break
	}
	var none T
	return none, errors.New(strings.Join(why, "; "))
}
