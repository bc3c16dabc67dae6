package pki

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// Files holds the paths of the trusted CA certificate and of a node's certificate and key.
type Files struct {
	CA, Cert, Key string
}

// ClientTLS returns a TLS configuration for connecting to an external server with these files. If
// no CA is set, the host's CAs are trusted. The certificate is reloaded for every connection.
func (f Files) ClientTLS() (*tls.Config, error) {
	c, err := transport.TLSInfo{CertFile: f.Cert, KeyFile: f.Key, TrustedCAFile: f.CA}.ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("load the TLS client certificates: %w", err)
	}
	return c, nil
}

// An Identity is a node's validated certificate and key. After the certificate is renewed, the
// Identity's TLS configurations use the new certificate for every new connection.
type Identity struct {
	files  Files
	node   string
	addrs  []netip.Addr
	caPool *x509.CertPool

	fileMu  sync.Mutex // serializes Reload and InstallRenewedCerts; handshakes never wait for the disk
	current atomic.Pointer[credentials]
}

// credentials holds a node's certificate, key and CA certificate, as loaded from its files.
type credentials struct {
	keyPair tls.Certificate
	ca      *x509.Certificate
}

// LoadIdentity reads and validates a node's certificate files. The error lists all problems, one
// per line, each with the file name and the remedy.
func LoadIdentity(f Files, node string, addrs []netip.Addr, now time.Time) (*Identity, error) {
	c, err := loadCredentials(f, node, addrs, now)
	if err != nil {
		return nil, err
	}
	anchor, err := newNonExpiringCACert(c.ca)
	if err != nil {
		return nil, err
	}
	id := &Identity{files: f, node: node, addrs: addrs, caPool: x509.NewCertPool()}
	id.caPool.AddCert(cmp.Or(anchor, c.ca))
	id.current.Store(c)
	return id, nil
}

func loadCredentials(f Files, node string, addrs []netip.Addr, now time.Time) (*credentials, error) {
	ca, caErr := readCert(f.CA)
	cert, certErr := readCert(f.Cert)
	key, keyErr := readKey(f.Key)
	if err := errors.Join(caErr, certErr, keyErr, checkCredentials(f, ca, cert, key, node, addrs, now)); err != nil {
		return nil, err
	}
	return &credentials{tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}, ca}, nil
}

// checkCredentials validates the CA certificate, the node certificate and the key. It skips any of
// them that is nil.
func checkCredentials(f Files, ca, cert *x509.Certificate, key *ecdsa.PrivateKey, node string, addrs []netip.Addr, now time.Time) error {
	var findings []error
	if key != nil {
		findings = append(findings, checkKeyPermissions(f.Key))
	}
	if ca != nil {
		findings = append(findings, checkCACert(f, ca, now))
	}
	if cert != nil {
		findings = append(findings, checkValidityPeriod(f.Cert, cert, now),
			checkCertNames(f.Cert, cert, node, addrs), checkKeyUsage(f.Cert, cert))
	}
	if cert != nil && ca != nil && ca.IsCA {
		if err := cert.CheckSignatureFrom(ca); err != nil {
			findings = append(findings, fmt.Errorf("%s was not signed by the authority in %s: use files from the same run of `baton init` (%w)", f.Cert, f.CA, err))
		}
	}

	if cert != nil && key != nil && !key.PublicKey.Equal(cert.PublicKey) {
		findings = append(findings, fmt.Errorf("%s is not the key of %s: use a matching certificate and key", f.Key, f.Cert))
	}
	return errors.Join(findings...)
}

// ServerTLS returns a TLS configuration for a listener that accepts only client certificates signed
// by the cluster CA.
func (i *Identity) ServerTLS() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &i.current.Load().keyPair, nil },
		ClientCAs:      i.caPool,
		ClientAuth:     tls.RequireAndVerifyClientCert,
	}
}

// ClientTLS returns a TLS configuration for connecting to node. The server must present the
// certificate of that node.
func (i *Identity) ClientTLS(node string) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &i.current.Load().keyPair, nil },
		RootCAs:              i.caPool,
		ServerName:           node,
	}
}

// JoinServerTLS returns a TLS configuration for a listener that accepts joining hosts without a
// certificate. The listener also presents the CA certificate, so that the host can verify that it
// has reached the right cluster.
func (i *Identity) JoinServerTLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		c := i.current.Load()
		return &tls.Certificate{Certificate: [][]byte{c.keyPair.Leaf.Raw, c.ca.Raw}, PrivateKey: c.keyPair.PrivateKey}, nil
	}}
}

// CAFingerprint returns the SHA-256 hash of the CA's public key.
func (i *Identity) CAFingerprint() [sha256.Size]byte { return fingerprint(i.current.Load().ca) }

func fingerprint(c *x509.Certificate) [sha256.Size]byte {
	return sha256.Sum256(c.RawSubjectPublicKeyInfo)
}

// JoinClientTLS returns a TLS configuration for a joining host that knows only the fingerprint of
// the CA key. It accepts any node of that cluster as the server.
func JoinClientTLS(serverName string, caFingerprint [sha256.Size]byte, now func() time.Time) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: serverName,
		InsecureSkipVerify: true, // the CA is not known yet, so VerifyConnection checks the certificate instead
		VerifyConnection: func(s tls.ConnectionState) error {
			roots := x509.NewCertPool()
			for _, c := range s.PeerCertificates[1:] {
				if c.IsCA && fingerprint(c) == caFingerprint {
					roots.AddCert(c)
				}
			}
			_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now()})
			if err != nil {
				return fmt.Errorf("the server's certificate is not signed by the CA in the invitation: %w", err)
			}
			return nil
		},
	}
}

// VerifyNodeCert returns an error unless the certificate is valid for the node and was signed by
// this cluster's CA.
func (i *Identity) VerifyNodeCert(certPEM, keyPEM []byte, node string, addr netip.Addr, now time.Time) error {
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return fmt.Errorf("read the certificate of %s: %w", node, err)
	}
	const file = "the new certificate"
	if err := errors.Join(checkValidityPeriod(file, pair.Leaf, now), checkCertNames(file, pair.Leaf, node, []netip.Addr{addr}),
		checkKeyUsage(file, pair.Leaf)); err != nil {
		return err
	}
	if err := pair.Leaf.CheckSignatureFrom(i.current.Load().ca); err != nil {
		return fmt.Errorf("the certificate of %s was not signed by this cluster's authority: use the ca.key from the `baton init` run that created this cluster (%w)", node, err)
	}
	return nil
}

func checkCACert(f Files, ca *x509.Certificate, now time.Time) error {
	if !ca.IsCA {
		return fmt.Errorf("%s is not a CA certificate: use the ca.crt that `baton init` created", f.CA)
	}
	return checkValidityPeriod(f.CA, ca, now)
}

func checkValidityPeriod(file string, cert *x509.Certificate, now time.Time) error {
	switch {
	case now.After(cert.NotAfter):
		return fmt.Errorf("%s expired on %s: renew it with `baton certificate renew` (docs/operate/security.md)", file, formatDate(cert.NotAfter))
	case now.Before(cert.NotBefore):
		return fmt.Errorf("%s is valid from %s, but the time on this host is %s: correct this host's clock", file,
			formatTimestamp(cert.NotBefore), formatTimestamp(now))
	}
	return nil
}

func checkCertNames(file string, cert *x509.Certificate, node string, addrs []netip.Addr) error {
	if cert.Subject.CommonName != node || !slices.Contains(cert.DNSNames, node) {
		return fmt.Errorf("%s is the certificate of %q, but this node is %q: use this node's own certificate", file,
			cert.Subject.CommonName, node)
	}
	var missing []string
	for _, addr := range addrs {
		if cert.VerifyHostname(addr.Unmap().String()) != nil {
			missing = append(missing, addr.String())
		}
	}
	if missing != nil {
		return fmt.Errorf("%s does not contain this node's address %s: add the address with `baton certificate renew --dir DIRECTORY --add-name ADDRESS`",
			file, strings.Join(missing, ", "))
	}
	return nil
}

func checkKeyUsage(file string, cert *x509.Certificate) error {
	for _, want := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if !slices.Contains(cert.ExtKeyUsage, want) {
			return fmt.Errorf("%s must be usable by servers and by clients (extended key usage serverAuth and clientAuth)", file)
		}
	}
	return nil
}

// checkKeyPermissions returns an error if users other than the owner can access the key file.
func checkKeyPermissions(file string) error {
	st, err := os.Stat(file)
	if err != nil {
		return fmt.Errorf("check the permissions of the private key file: %w", err)
	}
	if open := st.Mode().Perm() & 0o077; open != 0 {
		return fmt.Errorf("%s can be read by others (mode %04o): chmod 600 %s", file, st.Mode().Perm(), file)
	}
	return nil
}

func readCert(file string) (*x509.Certificate, error) {
	der, err := readPEM(file, certificateBlock, "certificate")
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read the certificate %s: %w", file, err)
	}
	return cert, nil
}

func readKey(file string) (*ecdsa.PrivateKey, error) {
	der, err := readPEM(file, "PRIVATE KEY", "key")
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("read the key %s: %w", file, err)
	}
	ec, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("read the key %s: found a %T, expected an ECDSA key", file, key)
	}
	return ec, nil
}

func readPEM(file, blockType, description string) ([]byte, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the %s: %w", description, err)
	}
	block, _ := pem.Decode(b)
	switch {
	case block == nil:
		return nil, fmt.Errorf("read the %s %s: the file contains no PEM block", description, file)
	case block.Type != blockType:
		return nil, fmt.Errorf("read the %s %s: the file contains a %q, expected a %q", description, file, block.Type, blockType)
	}
	return block.Bytes, nil
}

func formatDate(t time.Time) string      { return t.UTC().Format(time.DateOnly) }
func formatTimestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
