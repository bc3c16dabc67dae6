package lab

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/flavor"
)

// ServerCA returns the certificate file of the CA that signs the servers' certificates. The agents
// use a different CA.
func (l *Layout) ServerCA() string { return l.path("tls", "servers-ca.crt") }

// ServerCertificate returns the certificate and key files of a node's server.
func (l *Layout) ServerCertificate(node string) (cert, key string) {
	return l.path("tls", node+"-server.crt"), l.path("tls", node+"-server.key")
}

// hasServerTLS reports whether the servers use their certificates.
func (l *Layout) hasServerTLS() bool { return l.Hardened || l.AdoptTLS }

// writeCertificates creates the servers' CA and a certificate for each server.
func (s *Servers) writeCertificates() error {
	now := time.Now()
	authority, err := pki.NewAuthority("servers", now)
	if err != nil {
		return err
	}
	if err := authority.KeyPair().Write(s.ServerCA(), s.path("tls", "servers-ca.key")); err != nil {
		return err
	}
	for _, n := range s.DataNodes() {
		addresses := []netip.Addr{s.host(n).IPv4(), s.host(n).IPv6()}
		if s.HostNames {
			addresses = nil
		}
		pair, err := authority.IssueNodeCert(n, addresses, now)
		if err != nil {
			return err
		}
		if err := pair.Write(s.ServerCertificate(n)); err != nil {
			return err
		}
	}
	return nil
}

// TLSSettings returns the lines of an option file that give a node's server its certificate.
func (l *Layout) TLSSettings(node string) string {
	cert, key := l.ServerCertificate(node)
	text := fmt.Sprintf("ssl_ca=%s\nssl_cert=%s\nssl_key=%s\n", l.ServerCA(), cert, key)
	if l.Hardened {
		text += "require_secure_transport=ON\n"
	}
	return text
}

// requireTLSStatements returns the statements that make Baton's accounts for these hosts require
// TLS.
func (l *Layout) requireTLSStatements(hosts []string) (statements []string) {
	for _, host := range hosts {
		switch {
		case l.Hardened:
			statements = append(statements,
				fmt.Sprintf("ALTER USER %s@'%s', %s@'%[2]s' REQUIRE SSL", replicationUser, host, probeUser))
		case l.AdoptTLS:
			statements = append(statements, fmt.Sprintf("ALTER USER %s@'%s' REQUIRE X509", replicationUser, host))
		}
	}
	return statements
}

// channelTLSOptions returns the TLS options with which an operator would set up the node's
// replication channel.
func (l *Layout) channelTLSOptions(node string) string {
	if !l.hasServerTLS() {
		return ""
	}
	cert, key := l.ServerCertificate(node)
	options := ", MASTER_SSL=1, MASTER_SSL_VERIFY_SERVER_CERT=1, MASTER_SSL_CA='%s', MASTER_SSL_CERT='%s', MASTER_SSL_KEY='%s'"
	if l.Flavor == flavor.MySQL {
		options = strings.ReplaceAll(options, "MASTER", "SOURCE")
	}
	return fmt.Sprintf(options, l.ServerCA(), cert, key)
}
