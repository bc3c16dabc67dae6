//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// startExample runs an example of the manual in a dedicated lab.
func startExample(t *testing.T, e lab.Example) *lab.ExampleCluster {
	t.Helper()
	if err := e.CheckRequirements(); err != nil {
		t.Skipf("NOT TESTED: %s", err)
	}
	var c *lab.ExampleCluster
	startLabWith(t, lab.Options{}, func(o lab.Options) (_ *lab.Lab, err error) {
		if c, err = lab.UpExample(testContext(t), e, o, t.Output()); err != nil {
			return nil, err
		}
		return c.Lab, nil
	})
	return c
}

func waitExampleSteady(t *testing.T, c *lab.ExampleCluster) (active string) {
	t.Helper()
	active, err := c.WaitSteady(testContext(t))
	noError(t, err)
	return active
}

func waitExampleFailover(t *testing.T, c *lab.ExampleCluster, to string) timeline.Switch {
	t.Helper()
	s, err := c.WaitActive(testContext(t), to)
	noError(t, err)
	return s
}

func waitForCondition(t *testing.T, what string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, what, check))
}

func TestExample_HAProxyPairRoutesToDatabase(t *testing.T) {
	t.Parallel()
	c, ctx := startExample(t, lab.HAProxyExample()), testContext(t)
	l, first := c.Lab, waitExampleSteady(t, c)
	waitForCondition(t, "a replica serves the read port", func(ctx context.Context) error {
		node, writable, err := l.Prober.IdentifyServer(ctx, "cl", c.Address.Addr().String()+":3307")
		if writable {
			return fmt.Errorf("the primary %s responded", node)
		}
		return err
	})

	var out strings.Builder
	err := c.RunHAProxyDemo(ctx, false, &out)
	t.Log(out.String())
	noError(t, err)
	second := c.OtherNode(first)
	assertOneScreen(t, out.String(), fmt.Sprintf(`(?s)failover: %[1]s to %[2]s.*failover: %[2]s to %[1]s.*failover: db\d to db\d`, first, second),
		`(?s)( [1-9]\d* writes acknowledged, 0 lost, no split-brain.*){3}`)

	// With three witnesses, the VIP survives the loss of a database host in addition to a proxy host.
	_, err = l.Faults.Heal(ctx)
	noError(t, errors.Join(err, l.RestoreSteadyState(ctx)))
	before, err := c.Status(ctx, first)
	noError(t, err)
	clients, err := l.Load.Start(ctx, load.Options{Addresses: []string{c.Address.String()}})
	noError(t, err)
	defer clients.Stop()
	ack, err := clients.WaitForAck(ctx, 0, func(load.Ack) bool { return true })
	noError(t, err)
	noError(t, c.PowerOff(ctx, currentPrimary(t, l)))
	limited, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	_, err = clients.WaitForAck(limited, 0, func(a load.Ack) bool { return a.Server != ack.Server })
	noError(t, err)
	v, err := l.Load.Evaluate(ctx, clients.Stop(), lab.WholeRun(), lab.MinEpochDuration)
	noError(t, err)
	after, err := c.Status(ctx, first)
	noError(t, err)
	if v.Lost > 0 || v.DoubleWriters > 0 || after.Epoch != before.Epoch {
		t.Errorf("after the loss of the primary's host: %d writes lost, %d in split-brain, and the proxies went from epoch %d to %d",
			v.Lost, v.DoubleWriters, before.Epoch, after.Epoch)
	}
}

// getPage requests the start page of an example over a new connection from a client host.
func getPage(ctx context.Context, c *lab.ExampleCluster) (string, error) {
	client := http.Client{Timeout: waitLimit, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return c.Lab.Network.DialContext(ctx, "cl", network, address)
		}}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.Address.String()+"/", nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return string(body), err
}

func waitForPage(t *testing.T, c *lab.ExampleCluster, want string) {
	t.Helper()
	waitForCondition(t, "the page contains "+want, func(ctx context.Context) error {
		page, err := getPage(ctx, c)
		if err == nil && !strings.Contains(page, want) {
			err = fmt.Errorf("the page is %q", page)
		}
		return err
	})
}

func TestExample_NginxPairUsesHealthCheckScript(t *testing.T) {
	t.Parallel()
	c, ctx := startExample(t, lab.NginxExample()), testContext(t)
	if active := waitExampleSteady(t, c); active != "lb1" {
		t.Fatalf("the active node is %s, want the preferred node lb1", active)
	}
	waitForPage(t, c, "lb1")
	assertCheckFailover := func(to, detail string) {
		t.Helper()
		if s := waitExampleFailover(t, c, to); s.Reason != cluster.CheckFailed || !strings.Contains(s.Detail, detail) {
			t.Errorf("the reason of the failover is %s (%s), want %s with %q", s.Reason, s.Detail, cluster.CheckFailed, detail)
		}
		waitForPage(t, c, to)
	}

	// nginx keeps listening in the first two faults, so only the script detects them.
	page := c.HostPaths("lb1", "/var/www/html/index.html")
	noError(t, os.Rename(page, page+".away"))
	assertCheckFailover("lb2", "403")
	noError(t, os.Rename(page+".away", page))
	if active := waitExampleSteady(t, c); active != "lb2" {
		t.Fatalf("the VIP returned to %s without a switchover", active)
	}
	noError(t, c.ServiceProcess("lb2").Kill(ctx))
	assertCheckFailover("lb1", "the nginx master process is not running")

	noError(t, errors.Join(c.KillService(ctx, "lb2"), c.StartService(ctx, "lb2")))
	waitExampleSteady(t, c)
	noError(t, c.KillService(ctx, "lb1"))
	waitExampleFailover(t, c, "lb2")
	waitForPage(t, c, "lb2")
}

// requestContinuously requests the example's page from several clients, until the returned function
// is called. That function returns the number of requests and the failures.
func requestContinuously(ctx context.Context, c *lab.ExampleCluster) (stop func() (int, []error)) {
	var (
		clients  sync.WaitGroup
		mu       sync.Mutex
		total    int
		failures []error
	)
	running, cancel := context.WithCancel(ctx)
	for range 8 {
		clients.Go(func() {
			tick := time.NewTicker(40 * time.Millisecond)
			defer tick.Stop()
			for ; running.Err() == nil; <-tick.C {
				_, err := getPage(ctx, c)
				mu.Lock()
				if total++; err != nil {
					failures = append(failures, err)
				}
				mu.Unlock()
			}
		})
	}
	return func() (int, []error) {
		cancel()
		clients.Wait()
		return total, failures
	}
}

func TestExample_WebServiceBehindNginx(t *testing.T) {
	t.Parallel()
	c, ctx := startExample(t, lab.WebServiceExample()), testContext(t)
	const (
		web1 = "    server 10.77.0.31:8080 weight=5 max_fails=2 fail_timeout=5s"
		web2 = "    server 10.77.0.32:8080 weight=3 max_fails=2 fail_timeout=5s"
	)
	waitForUpstream := func(active, backup string) {
		t.Helper()
		waitForCondition(t, "Baton has written the upstream", func(context.Context) error {
			text, err := os.ReadFile(c.HostPaths("px1", "/etc/nginx/baton/web.conf"))
			if err == nil && !strings.HasSuffix(string(text), "upstream web {\n"+active+";\n"+backup+" backup;\n}\n") {
				err = fmt.Errorf("the file contains:\n%s", text)
			}
			return err
		})
	}
	waitForUpstream(web1, web2)
	waitForPage(t, c, "10.77.0.31")
	stop := requestContinuously(ctx, c)
	defer stop()

	noError(t, c.KillService(ctx, "web1"))
	waitForPage(t, c, "10.77.0.32")
	waitExampleFailover(t, c, "web2")
	waitForUpstream(web2, web1)

	// A hung service still accepts connections, so only the HTTP check detects it.
	noError(t, c.StartService(ctx, "web1"))
	waitExampleSteady(t, c)
	noError(t, c.ServiceProcess("web2").Signal(unix.SIGSTOP))
	if s := waitExampleFailover(t, c, "web1"); s.Reason != cluster.CheckFailed {
		t.Errorf("the reason of the failover is %s (%s), want %s", s.Reason, s.Detail, cluster.CheckFailed)
	}
	waitForUpstream(web1, web2)

	noError(t, c.ServiceProcess("web2").Signal(unix.SIGCONT))
	waitExampleSteady(t, c)
	noError(t, c.PowerOff(ctx, "web1"))
	waitExampleFailover(t, c, "web2")
	waitForUpstream(web2, web1)
	waitForPage(t, c, "10.77.0.32")

	if total, failures := stop(); total == 0 || len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %v", len(failures), total, failures[:min(len(failures), 10)])
	}
}
