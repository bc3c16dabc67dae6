package bgp

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"time"

	gobgp "github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/clock"
)

// diagnoseSessionRejections finds out why routers reject BGP sessions. GoBGP discards the
// NOTIFICATION message that contains the reason. So after each rejection, this method opens a test
// connection to the router, during the few seconds before GoBGP retries.
func (s *Speaker) diagnoseSessionRejections(ctx context.Context, links map[netip.Addr]*neighborState) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for _, n := range s.options.Neighbors {
		w := links[n.Address].reason
		probes.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-w.needsProbe:
				}
				for range probeAttempts {
					if !clock.Sleep(ctx, probeDelay) {
						return
					}
					if text := s.queryRejectionReason(ctx, n); text != "" {
						w.set(text)
						break
					}
				}
			}
		})
	}
}

const (
	// probeDelay and probeAttempts time the test connections after a router has rejected a BGP
	// session. The connections must come after the first second, in which the BIRD routing daemon
	// accepts none, and before GoBGP reconnects after six seconds.
	probeDelay    = 1200 * time.Millisecond
	probeAttempts = 3
)

// probeTimeout is the timeout of one probe.
const probeTimeout = 2 * time.Second

// queryRejectionReason sends an OPEN message to a router and returns its reason for rejecting the
// session. It returns "" if the router gives no reason.
func (s *Speaker) queryRejectionReason(ctx context.Context, n Neighbor) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	d := net.Dialer{Control: n.dialerControlFunc(n.AS == s.options.AS)}
	if n.LocalAddress.IsValid() {
		d.LocalAddr = &net.TCPAddr{IP: n.LocalAddress.AsSlice()}
	}
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(n.Address.String(), strconv.Itoa(n.port())))
	if err != nil {
		return ""
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	as := uint16(gobgp.AS_TRANS)
	if s.options.AS < 1<<16 {
		as = uint16(s.options.AS)
	}
	capabilities := []gobgp.ParameterCapabilityInterface{gobgp.NewCapFourOctetASNumber(s.options.AS)}
	for _, f := range n.announceableFamilies(s.options) {
		capabilities = append(capabilities, gobgp.NewCapMultiProtocol(f))
	}
	open, err := gobgp.NewBGPOpenMessage(as, uint16(n.HoldTime/time.Second), s.options.RouterID,
		[]gobgp.OptionParameterInterface{gobgp.NewOptionParameterCapability(capabilities)})
	if err != nil {
		return ""
	}
	if b, err := open.Serialize(); err != nil {
		return ""
	} else if _, err := conn.Write(b); err != nil {
		return ""
	}

	for {
		m, err := readMessage(conn)
		if err != nil {
			return ""
		}
		switch body := m.Body.(type) {
		case *gobgp.BGPNotification:
			return "the router reported: " + notificationText(body.ErrorCode, body.ErrorSubcode)
		case *gobgp.BGPKeepAlive:
			return "" // the router accepts the session
		}
	}
}

func readMessage(conn io.Reader) (*gobgp.BGPMessage, error) {
	head := make([]byte, gobgp.BGP_HEADER_LENGTH)
	if _, err := io.ReadFull(conn, head); err != nil {
		return nil, err
	}
	h := &gobgp.BGPHeader{}
	if err := h.DecodeFromBytes(head); err != nil {
		return nil, err
	}
	if h.Len < gobgp.BGP_HEADER_LENGTH || h.Len > gobgp.BGP_MAX_MESSAGE_LENGTH {
		return nil, fmt.Errorf("invalid BGP message length: %d bytes", h.Len)
	}
	body := make([]byte, h.Len-gobgp.BGP_HEADER_LENGTH)
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, err
	}
	return gobgp.ParseBGPBody(h, body)
}

// dialerControlFunc returns a dialer control function that sets the neighbour's TCP MD5 password and
// TTL.
func (n Neighbor) dialerControlFunc(isIBGP bool) func(network, address string, raw syscall.RawConn) error {
	return func(_, _ string, raw syscall.RawConn) error {
		var err error
		if failed := raw.Control(func(fd uintptr) { err = n.setSocketOptions(int(fd), isIBGP) }); failed != nil {
			return failed
		}
		return err
	}
}

func (n Neighbor) setSocketOptions(fd int, isIBGP bool) error {
	if n.Password != "" {
		sig := unix.TCPMD5Sig{Keylen: uint16(len(n.Password))}
		copy(sig.Key[:], n.Password)
		sig.Addr.Family = unix.AF_INET6
		at := sig.Addr.Data[6:] // skip the port and the IPv6 flow label
		if n.Address.Is4() {
			sig.Addr.Family, at = unix.AF_INET, sig.Addr.Data[2:]
		}
		copy(at, n.Address.AsSlice())
		if err := unix.SetsockoptTCPMD5Sig(fd, unix.IPPROTO_TCP, unix.TCP_MD5SIG, &sig); err != nil {
			return fmt.Errorf("set the TCP MD5 password: %w", err)
		}
	}

	ttl := n.Hops + 1
	if n.TTLSecurity {
		ttl = 255
	} else if isIBGP {
		return nil // for iBGP, GoBGP also keeps the host's default TTL
	}

	if n.Address.Is4() {
		return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TTL, ttl)
	}
	return unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, ttl)
}
