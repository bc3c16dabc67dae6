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

// SelfSigned is a node certificate that no CA has signed. Other nodes identify it by its key
// fingerprint, which they obtain from a trusted source. Its validity period is ignored.
type SelfSigned struct{ keyPair tls.Certificate }

// FingerprintLookup returns the key fingerprint of a node, or "" if it is unknown.
type FingerprintLookup func(node string) string

// NewSelfSigned generates a self-signed certificate and its key, and returns both as one PEM text.
func NewSelfSigned(node string, now time.Time) ([]byte, error) {
	made, err := (*Authority)(nil).generateAndSign(&x509.Certificate{
		Subject: pkix.Name{CommonName: node}, DNSNames: []string{node}, KeyUsage: x509.KeyUsageDigitalSignature,
	}, now)
	if err != nil {
		return nil, fmt.Errorf("generate the key of %s: %w", node, err)
	}
	return slices.Concat(made.keyPair.Cert, made.keyPair.Key), nil
}

// ParseSelfSigned parses the output of NewSelfSigned and checks that it belongs to node.
func ParseSelfSigned(text []byte, node string) (SelfSigned, error) {
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return SelfSigned{}, fmt.Errorf("read the key of %s: %w", node, err)
	}
	if of := pair.Leaf.Subject.CommonName; of != node {
		return SelfSigned{}, fmt.Errorf("read the key of %s: it belongs to %q", node, of)
	}
	return SelfSigned{pair}, nil
}

// Fingerprint returns the key fingerprint by which other nodes identify this node.
func (u SelfSigned) Fingerprint() string { return hexFingerprint(u.keyPair.Leaf) }

// ServerTLS returns a TLS configuration for a listener. The listener accepts a client only if the
// client's key has the known fingerprint of the node named in the client's certificate.
func (u SelfSigned) ServerTLS(known FingerprintLookup) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{u.keyPair}, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			return known.verifyCert(s.PeerCertificates[0], s.PeerCertificates[0].Subject.CommonName)
		},
	}
}

// ClientTLS returns a TLS configuration for connecting to node. The server must have the known key
// of that node.
func (u SelfSigned) ClientTLS(node string, known FingerprintLookup) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{u.keyPair}, ServerName: node,
		InsecureSkipVerify: true, // there is no CA, so VerifyConnection checks the fingerprint
		VerifyConnection:   func(s tls.ConnectionState) error { return known.verifyCert(s.PeerCertificates[0], node) },
	}
}

func (known FingerprintLookup) verifyCert(c *x509.Certificate, node string) error {
	if hexFingerprint(c) != known(node) {
		return fmt.Errorf("the peer's key does not match the known fingerprint of %q", node)
	}
	return nil
}

func hexFingerprint(c *x509.Certificate) string {
	sum := fingerprint(c)
	return hex.EncodeToString(sum[:])
}
