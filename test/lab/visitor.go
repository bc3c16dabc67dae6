package lab

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"strconv"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// A Visitor asks, on any host, what a client there would see.
type Visitor struct{ ground }

// askLimit is how long a client waits for what it wants to know.
const askLimit = 2 * time.Second

// ReadAt asks, as an application on a host does, over a connection of its own, who answers at
// an address and whether it takes writes.
func (v *Visitor) ReadAt(ctx context.Context, from, address string) (node string, writable bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	cfg := mysql.NewConfig()
	cfg.User, cfg.Passwd, cfg.Net, cfg.Addr, cfg.DBName = appUser, v.Secrets.App, "tcp", address, "app"
	cfg.Logger = &mysql.NopLogger{}
	if v.Hardened {
		cfg.TLSConfig = "skip-verify"
	}
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		return v.net.DialContext(ctx, from, network, address)
	}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return "", false, err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	var id uint32
	var readOnly string
	if err := db.QueryRowContext(ctx, "SELECT @@server_id, @@global.read_only").Scan(&id, &readOnly); err != nil {
		return "", false, fmt.Errorf("read at %s, from %s: %w", address, from, err)
	}
	return v.nodeOf(id), !sqlbase.IsReadOnly(readOnly), nil
}

// at asks who answers a client in the network of the nodes, at an address.
func (v *Visitor) at(address func() string) asks {
	return func(ctx context.Context) (node string, err error) {
		node, _, err = v.ReadAt(ctx, "cl", address())
		return node, err
	}
}

// overLoopbacks asks over both addresses on loopback; they have to lead to the same node.
func (v *Visitor) overLoopbacks(ctx context.Context, from string) (node string, err error) {
	for _, a := range loopbacks() {
		n, _, err := v.ReadAt(ctx, from, fmt.Sprintf("[%s]:%d", a, Port))
		switch {
		case err != nil:
			return "", err
		case node != "" && n != node:
			return "", fmt.Errorf("one address leads to %s, the other to %s", node, n)
		}
		node = n
	}
	return node, nil
}

// ReplicasByName are the nodes to which an agent says that the name for readers leads, of
// the endpoint zone.
func (v *Visitor) ReplicasByName(ctx context.Context, asked string) (nodes []string, err error) {
	return v.allOverDNS(ctx, "cl", v.address(asked)+":53", "replicas."+agentsZone)
}

// overDNS asks a name server for the address of a name.
func (v *Visitor) overDNS(ctx context.Context, from, server, name string) (node string, err error) {
	nodes, err := v.allOverDNS(ctx, from, server, name)
	if err != nil {
		return "", err
	}
	return nodes[0], nil
}

// allOverDNS asks a name server for all addresses of a name. There is one at least.
func (v *Visitor) allOverDNS(ctx context.Context, from, server, name string) (nodes []string, err error) {
	answer, err := v.exchange(ctx, from, server, new(dns.Msg).SetQuestion(name, dns.TypeA), nil)
	if err != nil {
		return nil, err
	}
	for _, rr := range answer.Answer {
		if a, ok := rr.(*dns.A); ok {
			ip, _ := netip.AddrFromSlice(a.A)
			node, err := v.nodeAt(ip.Unmap())
			if err != nil {
				return nil, err
			}
			nodes = append(nodes, node)
		}
	}

	if len(nodes) == 0 {
		return nil, fmt.Errorf("ask %s for %s: %s, and no address", server, name, dns.RcodeToString[answer.Rcode])
	}
	return nodes, nil
}

// exchange sends a message to a name server, by UDP, from a host.
func (v *Visitor) exchange(ctx context.Context, from, server string, m *dns.Msg,
	secrets map[string]string) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	conn, err := v.net.DialContext(ctx, from, "udp", server)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", server, err)
	}
	defer conn.Close()
	c := dns.Client{TsigSecret: secrets}
	answer, _, err := c.ExchangeWithConnContext(ctx, m, &dns.Conn{Conn: conn, UDPSize: dns.MinMsgSize, TsigSecret: secrets})
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", server, err)
	}
	return answer, nil
}

// overHTTP is the body that a web server on a host answers with.
func (v *Visitor) overHTTP(ctx context.Context, from, url string) ([]byte, error) {
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return v.net.DialContext(ctx, from, network, address)
		}}}
	question, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	answer, err := c.Do(question)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("ask %s: %s: %s", url, answer.Status, body)
	}
	return body, err
}

// overKernel is where the table of a host's kernel leads packets for an address.
func (v *Visitor) overKernel(_ context.Context, host string, to netip.Addr) (node string, err error) {
	ns, err := netns.GetFromName(v.net.Namespace(host))
	if err != nil {
		return "", fmt.Errorf("open the namespace of %s: %w", host, err)
	}
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return "", fmt.Errorf("ask the kernel of %s: %w", host, err)
	}
	defer h.Close()
	routes, err := h.RouteGet(to.AsSlice())
	if err != nil || len(routes) == 0 {
		return "", fmt.Errorf("%s has no route to %s: %w", host, to, err)
	}
	via, _ := netip.AddrFromSlice(routes[0].Gw)
	return v.nodeAt(via.Unmap())
}

// listens reports whether somebody listens on a TCP port of a host, without connecting.
func (v *Visitor) listens(ctx context.Context, host string, port int) error {
	out, err := exec.CommandContext(ctx, "ip", "netns", "exec", v.net.Namespace(host), "ss", "-Hltn", "sport", "=",
		":"+strconv.Itoa(port)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("see who listens on %s: %w: %s", host, err, bytes.TrimSpace(out))
	}
	if len(bytes.TrimSpace(out)) == 0 {
		return fmt.Errorf("nobody listens on port %d of %s", port, host)
	}
	return nil
}
