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

// Agents is a [Source] that polls Baton's agents over HTTP, which requires http.listen in their
// configuration. It is the fastest source to detect a new primary, and it knows the replication
// lag.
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

	once        sync.Once
	http        http.Client
	poller      poller
	mu          sync.Mutex
	lastPrimary string // lastPrimary is the host that was the primary at the last poll.
}

func (a *Agents) validate() error {
	var errs []error
	errs = append(errs, validateHosts("Agents.Hosts", a.Hosts, func(h string) error {
		if h == "" || strings.ContainsAny(h, "/ ") || strings.Contains(h, ":") && net.ParseIP(h) == nil {
			return fmt.Errorf("%q in Agents.Hosts is not a valid host: use a name or an IP address without a port", h)
		}
		return nil
	}))

	for name, port := range map[string]int{"Agents.Port": a.Port, "Agents.ServerPort": a.ServerPort} {
		if port < 0 || port > 65535 {
			errs = append(errs, fmt.Errorf("%s is %d: a port must be between 1 and 65535", name, port))
		}
	}

	if a.MaxLag < 0 {
		errs = append(errs, errors.New("Agents.MaxLag must not be negative"))
	}
	return errors.Join(errs...)
}

func (a *Agents) initTransport() {
	a.http.Transport = &http.Transport{TLSClientConfig: a.TLS, MaxIdleConnsPerHost: 1, IdleConnTimeout: 20 * time.Second}
}

// Close implements [io.Closer]. It closes the idle HTTP connections.
func (a *Agents) Close() error {
	a.once.Do(a.initTransport) // Without its own transport, Close would affect http.DefaultTransport.
	a.http.CloseIdleConnections()
	return nil
}

// lastPrimaryTimeout is how long the last known primary has to confirm its role. After that, all
// nodes are polled. While the cluster is healthy, only the primary is polled.
const lastPrimaryTimeout = 50 * time.Millisecond

// Primary implements [Source].
func (a *Agents) Primary(ctx context.Context) (string, error) {
	a.mu.Lock()
	last := a.lastPrimary
	a.mu.Unlock()
	if last != "" && a.isStillPrimary(ctx, last) {
		return a.serverAddress(last), nil
	}

	host, err := queryUntilFirstSuccess(ctx, &a.poller, a.Hosts, func(ctx context.Context, host string) (string, error) {
		return host, a.checkRoleEndpoint(ctx, host, "primary")
	})
	a.mu.Lock()
	a.lastPrimary = host // If no primary was found, host is empty and the next poll queries all nodes.
	a.mu.Unlock()
	if err != nil {
		return "", fmt.Errorf("no agent reports that its node is the primary: %w", err)
	}
	return a.serverAddress(host), nil
}

func (a *Agents) isStillPrimary(ctx context.Context, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, lastPrimaryTimeout+a.poller.latencyAllowance(host))
	defer cancel()
	return a.checkRoleEndpoint(ctx, host, "primary") == nil
}

// Replicas implements [Source].
func (a *Agents) Replicas(ctx context.Context) ([]string, error) {
	usable := make([]bool, len(a.Hosts))
	forEachServerConcurrently(a.Hosts, func(i int, host string) {
		usable[i] = a.checkRoleEndpoint(ctx, host, "replica?lag="+cmp.Or(a.MaxLag, 10*time.Second).String()) == nil
	})

	var found []string
	for i, host := range a.Hosts {
		if usable[i] {
			found = append(found, a.serverAddress(host))
		}
	}
	return found, nil
}

func (a *Agents) serverAddress(host string) string {
	return net.JoinHostPort(host, strconv.Itoa(cmp.Or(a.ServerPort, 3306)))
}

// checkRoleEndpoint calls the health check at the given path on a host's agent. It returns nil for HTTP
// status 200, and otherwise an error with the agent's response.
func (a *Agents) checkRoleEndpoint(ctx context.Context, host, path string) error {
	a.once.Do(a.initTransport)
	scheme := "http"
	if a.TLS != nil {
		scheme = "https"
	}
	url := fmt.Sprintf("%s://%s/%s", scheme, net.JoinHostPort(host, strconv.Itoa(cmp.Or(a.Port, 7482))), path)
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := a.http.Do(q)
	if err != nil {
		return fmt.Errorf("%w (is http.listen configured on that node?)", err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 1000))
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", host, strings.TrimSpace(string(body)))
	}
	return nil
}
