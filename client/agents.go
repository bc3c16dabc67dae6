package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Agents is a [Source] that polls Baton's agents over HTTP, which needs http.listen in their
// configuration. It learns of a new primary first, and knows the replication lag.
type Agents struct {
	// Hosts are the host names or IP addresses of the data nodes, without ports.
	Hosts []string
	// Port is the port of http.listen; the default is 7482. ServerPort is the port of the
	// database servers; the default is 3306.
	Port, ServerPort int
	// MaxLag is the highest replication lag at which a replica is used. The default is 10 s.
	MaxLag time.Duration
	// TLS is the configuration for agents that have http.tls. If it is nil, plain HTTP is used.
	TLS *tls.Config

	once sync.Once
	http http.Client
	mu   sync.Mutex
	last string // who was primary when it was asked last
}

func (a *Agents) check() error {
	var wrong []error
	wrong = append(wrong, hosts("Agents.Hosts", a.Hosts, func(h string) error {
		if h == "" || strings.ContainsAny(h, "/ ") || strings.Contains(h, ":") && net.ParseIP(h) == nil {
			return fmt.Errorf("%q in Agents.Hosts is no host: write a name or an address, without a port", h)
		}
		return nil
	}))

	for name, port := range map[string]int{"Agents.Port": a.Port, "Agents.ServerPort": a.ServerPort} {
		if port < 0 || port > 65535 {
			wrong = append(wrong, fmt.Errorf("%s is %d: a port is a number from 1 to 65535", name, port))
		}
	}

	if a.MaxLag < 0 {
		wrong = append(wrong, errors.New("Agents.MaxLag cannot be less than 0"))
	}
	return errors.Join(wrong...)
}

func (a *Agents) begin() {
	a.http.Transport = &http.Transport{TLSClientConfig: a.TLS, MaxIdleConnsPerHost: 1, IdleConnTimeout: 20 * time.Second}
}

// Close implements [io.Closer]. It closes the idle HTTP connections.
func (a *Agents) Close() error {
	a.once.Do(a.begin) // otherwise it would close those of http.DefaultTransport
	a.http.CloseIdleConnections()
	return nil
}

// alone is how long the node that was primary is asked by itself: while all is well, no other
// one is bothered.
const alone = 50 * time.Millisecond

// Primary implements [Source].
func (a *Agents) Primary(ctx context.Context) (string, error) {
	a.mu.Lock()
	last := a.last
	a.mu.Unlock()
	if last != "" && a.stays(ctx, last) {
		return a.server(last), nil
	}

	var ask []func(context.Context) (string, error)
	for _, host := range a.Hosts {
		ask = append(ask, func(ctx context.Context) (string, error) { return host, a.yes(ctx, host, "primary") })
	}
	host, err := first(ctx, ask)
	a.mu.Lock()
	a.last = host // nobody, if nobody is: then all are asked at once
	a.mu.Unlock()
	if err != nil {
		return "", fmt.Errorf("no agent says that its node is primary: %w", err)
	}
	return a.server(host), nil
}

func (a *Agents) stays(ctx context.Context, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, alone)
	defer cancel()
	return a.yes(ctx, host, "primary") == nil
}

// Replicas implements [Source].
func (a *Agents) Replicas(ctx context.Context) ([]string, error) {
	follows := make([]bool, len(a.Hosts))
	inParallel(a.Hosts, func(i int, host string) {
		follows[i] = a.yes(ctx, host, "replica?lag="+cmp.Or(a.MaxLag, 10*time.Second).String()) == nil
	})

	var found []string
	for i, host := range a.Hosts {
		if follows[i] {
			found = append(found, a.server(host))
		}
	}
	return found, nil
}

func (a *Agents) server(host string) string {
	return net.JoinHostPort(host, strconv.Itoa(cmp.Or(a.ServerPort, 3306)))
}

// yes asks an agent, and returns what it says if that is not yes.
func (a *Agents) yes(ctx context.Context, host, what string) error {
	a.once.Do(a.begin)
	scheme := "http"
	if a.TLS != nil {
		scheme = "https"
	}
	url := fmt.Sprintf("%s://%s/%s", scheme, net.JoinHostPort(host, strconv.Itoa(cmp.Or(a.Port, 7482))), what)
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	answer, err := a.http.Do(q)
	if err != nil {
		return fmt.Errorf("%w (is http.listen set there?)", err)
	}
	defer answer.Body.Close()
	said, _ := io.ReadAll(io.LimitReader(answer.Body, 1000))
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", host, strings.TrimSpace(string(said)))
	}
	return nil
}
