// Package httpload runs HTTP clients against a service whose every response names the node that
// sent it, and records the responses.
package httpload

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// requestTimeout limits one request, including its connection attempt.
const requestTimeout = 500 * time.Millisecond

// Options describes the clients.
type Options struct {
	Hosts     []string      // hosts that run clients
	Addresses []string      // host:port of the service; the clients use the addresses in turn
	Interval  time.Duration // time between two requests of one client
	Dial      func(ctx context.Context, host, network, address string) (net.Conn, error)
}

// A Request is one request and its result. Times are counted from the start of the clients, on this
// process's monotonic clock. The node created its response between Sent and Ended.
type Request struct {
	Host       string // host of the client
	Address    string // address of the service
	Persistent bool   // sent by the client that reuses its connection
	Node       string // node that answered; empty if the request failed
	Sent       time.Duration
	Ended      time.Duration
}

// A Journal records all requests in the order in which they ended.
type Journal struct {
	Requests []Request
	Length   time.Duration
}

// Clients is a set of running clients. Each host has two. One opens a new connection for each
// request and does not wait for earlier requests, so its timeout does not extend a measured outage.
// The other keeps its connection, so it detects a node that still serves established connections.
type Clients struct {
	options Options
	start   time.Time
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	requests []Request
}

// Start starts the clients. They run until Stop is called or ctx ends.
func Start(ctx context.Context, o Options) *Clients {
	ctx, cancel := context.WithCancel(ctx)
	c := &Clients{options: o, start: time.Now(), cancel: cancel}
	for _, host := range o.Hosts {
		c.running.Go(func() { c.runNewConnections(ctx, host) })
		c.running.Go(func() { c.runPersistentConnection(ctx, host) })
	}
	return c
}

// Now returns the time since the start of the clients.
func (c *Clients) Now() time.Duration { return time.Since(c.start) }

// Stop stops the clients and returns their journal. It can be called again.
func (c *Clients) Stop() Journal {
	length := c.Now()
	c.cancel()
	c.running.Wait()
	return Journal{Requests: c.requestsFrom(0), Length: length}
}

// WaitFor waits for a response to a request that was sent at or after the given time and satisfies
// want.
func (c *Clients) WaitFor(ctx context.Context, after time.Duration, want func(Request) bool) (Request, error) {
	tick := time.NewTicker(c.options.Interval)
	defer tick.Stop()
	for seen := 0; ; {
		for _, r := range c.requestsFrom(seen) {
			if seen++; r.Node != "" && r.Sent >= after && want(r) {
				return r, nil
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return Request{}, fmt.Errorf("wait for a response: %w", context.Cause(ctx))
		}
	}
}

func (c *Clients) requestsFrom(index int) []Request {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.requests[index:])
}

// record adds a request to the journal, unless Stop has interrupted it.
func (c *Clients) record(ctx context.Context, r Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Ended = c.Now(); ctx.Err() == nil {
		c.requests = append(c.requests, r)
	}
}

// repeat calls send once per interval, with the next address, until ctx ends.
func (c *Clients) repeat(ctx context.Context, send func(address string)) {
	tick := time.NewTicker(c.options.Interval)
	defer tick.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		send(c.options.Addresses[i%len(c.options.Addresses)])
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

func (c *Clients) runNewConnections(ctx context.Context, host string) {
	c.repeat(ctx, func(address string) {
		c.running.Go(func() {
			if conn := c.send(ctx, Request{Host: host, Address: address}, nil); conn != nil {
				conn.Close()
			}
		})
	})
}

func (c *Clients) runPersistentConnection(ctx context.Context, host string) {
	var conn net.Conn
	r := Request{Host: host, Persistent: true}
	c.repeat(ctx, func(address string) {
		if conn == nil {
			r.Address = address
		}
		conn = c.send(ctx, r, conn)
	})
	if conn != nil {
		conn.Close()
	}
}

// send sends one request and records the result. It opens a connection if conn is nil. It
// returns the open connection, or nil if the request failed.
func (c *Clients) send(ctx context.Context, r Request, conn net.Conn) net.Conn {
	short, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r.Sent = c.Now()
	var err error
	if conn == nil {
		conn, err = c.options.Dial(short, r.Host, "tcp", r.Address)
	}
	if err == nil {
		if r.Node, err = AskNodeName(short, conn); err != nil {
			conn.Close()
		}
	}
	c.record(ctx, r)
	if err != nil {
		return nil
	}
	return conn
}

// AskNodeName requests the page / on a connection and returns the node that the response names. The
// connection stays open.
func AskNodeName(ctx context.Context, conn net.Conn) (string, error) {
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: lab\r\n\r\n"); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("GET /: %s", response.Status)
	}
	return strings.TrimSpace(string(body)), nil
}
