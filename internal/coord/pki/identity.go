package pki

import (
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
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// Files says where a node finds what it shows to the others and what it
// believes them by.
type Files struct {
	CA, Cert, Key string
}

// Client is how whoever has the files shows itself to a server that is not Baton's, and
// whom it believes: without an authority, those of the host. The certificate is read anew
// for every connection.
func (f Files) Client() (*tls.Config, error) {
	c, err := transport.TLSInfo{CertFile: f.Cert, KeyFile: f.Key, TrustedCAFile: f.CA}.ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("load the certificates: %w", err)
	}
	return c, nil
}

// An Identity is a node's certificate and key, checked.
type Identity struct {
	// Expires is when the node's certificate, or the authority's if that is
	// earlier, stops being valid.
	Expires time.Time

	pair      tls.Certificate
	pool      *x509.CertPool
	authority *x509.Certificate
}

// Load reads and checks the files of a node. Everything that is wrong is in the
// error, one finding a line, each with its file and what would be right.
func Load(f Files, node string, addrs []netip.Addr, now time.Time) (*Identity, error) {
	ca, caErr := readCert(f.CA)
	cert, certErr := readCert(f.Cert)
	key, keyErr := readKey(f.Key)
	findings := []error{caErr, certErr, keyErr}
	if keyErr == nil {
		findings = append(findings, private(f.Key))
	}
	if ca != nil {
		findings = append(findings, checkAuthority(f, ca, now))
	}
	if cert != nil {
		findings = append(findings, checkTimes(f.Cert, cert, now),
			checkNames(f.Cert, cert, node, addrs), checkUsage(f.Cert, cert))
	}
	if cert != nil && ca != nil && ca.IsCA {
		if err := cert.CheckSignatureFrom(ca); err != nil {
			findings = append(findings, fmt.Errorf("%s was not signed by the authority in %s: use the files that one run of `baton init` made (%w)", f.Cert, f.CA, err))
		}
	}

	if cert != nil && key != nil && !key.PublicKey.Equal(cert.PublicKey) {
		findings = append(findings, fmt.Errorf("%s is not the key of %s: use the two that belong together", f.Key, f.Cert))
	}
	if err := errors.Join(findings...); err != nil {
		return nil, err
	}
	id := &Identity{
		Expires: cert.NotAfter,
		pair:    tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert},
		pool:    x509.NewCertPool(), authority: ca,
	}

	if ca.NotAfter.Before(id.Expires) {
		id.Expires = ca.NotAfter
	}
	id.pool.AddCert(ca)
	return id, nil
}

// Server returns the settings of a listener that lets in only those whom the
// cluster's authority has signed.
func (i *Identity) Server() *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{i.pair},
		ClientCAs:    i.pool,
		ClientAuth:   tls.RequireAndVerifyClientCert,
	}
}

// Client returns the settings of a connection to that node: whoever answers
// must be it.
func (i *Identity) Client(node string) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{i.pair},
		RootCAs:      i.pool,
		ServerName:   node,
	}
}

// Guests returns the settings of a listener for those who have no certificate yet. It shows
// the authority's, too, by which they know that they speak with the right cluster.
func (i *Identity) Guests() *tls.Config {
	pair := i.pair
	pair.Certificate = append(slices.Clone(pair.Certificate), i.authority.Raw)
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}}
}

// Fingerprint is that of the authority's public key.
func (i *Identity) Fingerprint() [sha256.Size]byte { return fingerprint(i.authority) }

func fingerprint(c *x509.Certificate) [sha256.Size]byte {
	return sha256.Sum256(c.RawSubjectPublicKeyInfo)
}

// Guest returns the settings of a connection to any node of the cluster whose authority's
// key has that fingerprint, for somebody who has nothing else.
func Guest(name string, authority [sha256.Size]byte, now func() time.Time) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: name,
		InsecureSkipVerify: true, // the library cannot verify without the authority; this does:
		VerifyConnection: func(s tls.ConnectionState) error {
			roots := x509.NewCertPool()
			for _, c := range s.PeerCertificates[1:] {
				if c.IsCA && fingerprint(c) == authority {
					roots.AddCert(c)
				}
			}
			_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now()})
			if err != nil {
				return fmt.Errorf("whoever answers is none of the cluster that the invitation is of: %w", err)
			}
			return nil
		},
	}
}

// Signed says why a certificate is none that this cluster's authority made for a node.
func (i *Identity) Signed(certPEM, keyPEM []byte, node string, addr netip.Addr, now time.Time) error {
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return fmt.Errorf("read the certificate of %s: %w", node, err)
	}
	const file = "the new certificate"
	if err := errors.Join(checkTimes(file, pair.Leaf, now), checkNames(file, pair.Leaf, node, []netip.Addr{addr}),
		checkUsage(file, pair.Leaf)); err != nil {
		return err
	}
	if err := pair.Leaf.CheckSignatureFrom(i.authority); err != nil {
		return fmt.Errorf("the certificate of %s was not signed by this cluster's authority: use the ca.key of the run of `baton init` that made this cluster (%w)", node, err)
	}
	return nil
}

func checkAuthority(f Files, ca *x509.Certificate, now time.Time) error {
	if !ca.IsCA {
		return fmt.Errorf("%s is no certificate authority: name the ca.crt that `baton init` made", f.CA)
	}
	return checkTimes(f.CA, ca, now)
}

func checkTimes(file string, cert *x509.Certificate, now time.Time) error {
	switch {
	case now.After(cert.NotAfter):
		return fmt.Errorf("%s expired on %s: make new certificates with `baton init`", file, day(cert.NotAfter))
	case now.Before(cert.NotBefore):
		return fmt.Errorf("%s is valid from %s only, and here it is %s: set this host's clock", file,
			stamp(cert.NotBefore), stamp(now))
	}
	return nil
}

func checkNames(file string, cert *x509.Certificate, node string, addrs []netip.Addr) error {
	if cert.Subject.CommonName != node || !slices.Contains(cert.DNSNames, node) {
		return fmt.Errorf("%s is the certificate of %q, and this node is %q: use its own", file,
			cert.Subject.CommonName, node)
	}
	var lacks []string
	for _, addr := range addrs {
		if cert.VerifyHostname(addr.Unmap().String()) != nil {
			lacks = append(lacks, addr.String())
		}
	}
	if lacks != nil {
		return fmt.Errorf("%s does not name this node's address %s: make it anew after a change of address",
			file, strings.Join(lacks, ", "))
	}
	return nil
}

func checkUsage(file string, cert *x509.Certificate) error {
	for _, want := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if !slices.Contains(cert.ExtKeyUsage, want) {
			return fmt.Errorf("%s must be usable by servers and by clients (extended key usage serverAuth and clientAuth)", file)
		}
	}
	return nil
}

// private refuses a key that others may read.
func private(file string) error {
	st, err := os.Stat(file)
	if err != nil {
		return fmt.Errorf("look at the key: %w", err)
	}
	if open := st.Mode().Perm() & 0o077; open != 0 {
		return fmt.Errorf("%s can be read by others (mode %04o): chmod 600 %s", file, st.Mode().Perm(), file)
	}
	return nil
}

func readCert(file string) (*x509.Certificate, error) {
	der, err := readPEM(file, "CERTIFICATE", "certificate")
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
		return nil, fmt.Errorf("read the key %s: it is a %T, ECDSA is wanted", file, key)
	}
	return ec, nil
}

func readPEM(file, kind, what string) ([]byte, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the %s: %w", what, err)
	}
	block, _ := pem.Decode(b)
	switch {
	case block == nil:
		return nil, fmt.Errorf("read the %s %s: there is no PEM block in it", what, file)
	case block.Type != kind:
		return nil, fmt.Errorf("read the %s %s: it holds a %q, a %q is wanted", what, file, block.Type, kind)
	}
	return block.Bytes, nil
}

func day(t time.Time) string   { return t.UTC().Format(time.DateOnly) }
func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
