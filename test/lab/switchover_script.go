package lab

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab/network"
)

// switchoverScript is the baseline for Baton's switchover: set read-only, wait, promote,
// repoint and move the IPv4 VIP. It keeps semi-sync, but has no lease, fence, drain or
// rollback. All connections and sockets are opened in advance, and independent steps overlap.
type switchoverScript struct {
	lab        *Lab
	from, to   string
	sessions   map[string]*sql.Conn
	interfaces map[string]*vipInterface
	closers    []func() error
}

func (l *Lab) openSwitchoverScript(ctx context.Context, from, to string) (_ *switchoverScript, err error) {
	s := &switchoverScript{lab: l, from: from, to: to, sessions: map[string]*sql.Conn{}, interfaces: map[string]*vipInterface{}}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	for _, n := range l.DataNodes() {
		db := l.Servers.open(n)
		s.closers = append(s.closers, db.Close)
		if s.sessions[n], err = l.Servers.openSession(ctx, db, n); err != nil {
			return nil, err
		}
		s.closers = append(s.closers, s.sessions[n].Close)
	}
	for _, n := range []string{from, to} {
		if s.interfaces[n], err = openVIPInterface(l.Network, n, l.WriterVIPs()[0]); err != nil {
			return nil, fmt.Errorf("open the network interface of %s: %w", n, err)
		}
		s.closers = append(s.closers, s.interfaces[n].close)
	}
	return s, nil
}

func (s *switchoverScript) close() {
	for _, closeOne := range slices.Backward(s.closers) {
		_ = closeOne() // no operation is pending, so close errors do not matter
	}
}

func (s *switchoverScript) run(ctx context.Context) error {
	l, w := s.lab, s.lab.dialect()
	if err := s.exec(ctx, s.from, "SET GLOBAL "+w.readOnly+" = ON"); err != nil {
		return err
	}
	var position, timedOut string
	if err := s.sessions[s.from].QueryRowContext(ctx, w.position).Scan(&position); err != nil {
		return fmt.Errorf("read the position of %s: %w", s.from, err)
	}
	if err := s.sessions[s.to].QueryRowContext(ctx, fmt.Sprintf(w.waitForPosition, position)).Scan(&timedOut); err != nil {
		return fmt.Errorf("wait for %s: %w", s.to, err)
	}
	if timedOut != "0" {
		return fmt.Errorf("%s has not applied %s", s.to, position)
	}

	semiSync := "SET GLOBAL rpl_semi_sync_" + w.source
	return ForEachParallel(l.DataNodes(), func(n string) error {
		if n == s.to {
			return RunSteps(
				func() error {
					return s.exec(ctx, n, w.stop, semiSync+"_wait_point = AFTER_SYNC", semiSync+"_timeout = 3600000",
						semiSync+"_enabled = ON", "SET GLOBAL read_only = OFF")
				},
				s.interfaces[s.from].release,
				s.interfaces[s.to].acquire,
				func() error { return s.exec(ctx, n, "RESET "+w.replica+" ALL") },
			)
		}
		first := []string{w.stop}
		if n == s.from {
			first = append([]string{semiSync + "_enabled = OFF", "SET GLOBAL rpl_semi_sync_" + w.replica + "_enabled = ON"}, w.demote...)
		}
		return s.exec(ctx, n, append(first,
			fmt.Sprintf(w.changeSource, l.sourceHost(s.to), Port, replicationUser, l.Secrets.Replication), w.start)...)
	})
}

func (s *switchoverScript) exec(ctx context.Context, node string, statements ...string) error {
	for i, statement := range statements {
		if _, err := s.sessions[node].ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("statement %d of the script on %s: %w", i+1, node, err) // omit the SQL, which may contain a password
		}
	}
	return nil
}

// vipInterface adds an IPv4 VIP to a host's network interface, or removes it, without starting a
// process.
type vipInterface struct {
	vip       netip.Addr
	handle    *netlink.Handle
	link      netlink.Link
	arpSocket int // socket for the gratuitous ARP
}

func openVIPInterface(n network.Network, host string, vip netip.Addr) (*vipInterface, error) {
	c := &vipInterface{vip: vip}
	return c, n.RunOnHost(host, func() (err error) {
		if c.handle, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
			return err
		}
		if c.link, err = c.handle.LinkByName(network.InterfaceFor(vip)); err == nil {
			c.arpSocket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		}
		if err != nil {
			c.handle.Close()
		}
		return err
	})
}

func (c *vipInterface) close() error {
	c.handle.Close()
	return unix.Close(c.arpSocket)
}

func (c *vipInterface) address() *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: c.vip.AsSlice(), Mask: net.CIDRMask(32, 32)}}
}

func (c *vipInterface) release() error {
	if err := c.handle.AddrDel(c.link, c.address()); err != nil {
		return fmt.Errorf("remove the VIP: %w", err)
	}
	return nil
}

// acquire adds the VIP and announces it with a gratuitous ARP request (RFC 5227).
func (c *vipInterface) acquire() error {
	card := c.link.Attrs()
	header := []byte{0, 1, 8, 0, 6, 4, 0, 1} // ARP header: Ethernet, IPv4, their address lengths, request opcode
	request := slices.Concat(header, card.HardwareAddr, c.vip.AsSlice(), make([]byte, 6), c.vip.AsSlice())
	broadcast := &unix.SockaddrLinklayer{Ifindex: card.Index, Halen: 6, Addr: [8]byte{255, 255, 255, 255, 255, 255},
		Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))}
	if err := errors.Join(c.handle.AddrAdd(c.link, c.address()), unix.Sendto(c.arpSocket, request, 0, broadcast)); err != nil {
		return fmt.Errorf("add and announce the VIP: %w", err)
	}
	return nil
}
