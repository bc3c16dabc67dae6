package pki

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"slices"
	"time"
)

// Unsigned is a node's certificate that no authority has signed. The others know it by the
// fingerprint of its key, which they have from somewhere that they trust; its dates mean nothing.
type Unsigned struct{ pair tls.Certificate }

// Fingerprints says which key a node has; empty if that is not known.
type Fingerprints func(node string) string

// NewUnsigned makes a certificate and its key, as one text in PEM.
func NewUnsigned(node string, now time.Time) ([]byte, error) {
	made, err := (*Authority)(nil).sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: node}, DNSNames: []string{node}, KeyUsage: x509.KeyUsageDigitalSignature,
	}, now)
	if err != nil {
		return nil, fmt.Errorf("make the key of %s: %w", node, err)
	}
	return slices.Concat(made.pair.Cert, made.pair.Key), nil
}

// ParseUnsigned reads what NewUnsigned has made for that node.
func ParseUnsigned(text []byte, node string) (Unsigned, error) {
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return Unsigned{}, fmt.Errorf("read the key of %s: %w", node, err)
	}
	if of := pair.Leaf.Subject.CommonName; of != node {
		return Unsigned{}, fmt.Errorf("read the key of %s: it is that of %q", node, of)
	}
	return Unsigned{pair}, nil
}

// Fingerprint is what the others know this node by.
func (u Unsigned) Fingerprint() string { return inHex(u.pair.Leaf) }

// Server returns the settings of a listener that lets in only who has the key of the node that
// their certificate names.
func (u Unsigned) Server(known Fingerprints) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{u.pair}, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			return known.check(s.PeerCertificates[0], s.PeerCertificates[0].Subject.CommonName)
		},
	}
}

// Client returns the settings of a connection to that node: whoever answers must have its key.
func (u Unsigned) Client(node string, known Fingerprints) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{u.pair}, ServerName: node,
		InsecureSkipVerify: true, // the library cannot verify without an authority; this does:
		VerifyConnection:   func(s tls.ConnectionState) error { return known.check(s.PeerCertificates[0], node) },
	}
}

func (known Fingerprints) check(c *x509.Certificate, node string) error {
	if inHex(c) != known(node) {
		return fmt.Errorf("it does not show the key by which %q is known", node)
	}
	return nil
}

func inHex(c *x509.Certificate) string {
	sum := fingerprint(c)
	return hex.EncodeToString(sum[:])
}
