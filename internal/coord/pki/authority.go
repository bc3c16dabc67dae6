// Package pki answers: whose certificate is this, and may it speak for that
// node of this cluster? It makes the cluster's own certificate authority and
// one certificate for each node, and checks those that it is given.
//
// It opens no connection and asks no other authority. The one rule: a private
// key is never written where anybody but its owner could read it, and nothing
// that exists is overwritten.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"
)

// Validity is for how long certificates are made: ten years, the authority's
// as well as the nodes'. An expired certificate would stop a cluster that has
// nothing else wrong with it, so they are long.
const Validity = 10 * 365 * 24 * time.Hour

// backdated allows for clocks of nodes that are behind the one that made the
// certificate, by an hour and more: a time zone that was mistaken for another, say.
const backdated = 24 * time.Hour

// A Pair is a certificate and its private key, both PEM.
type Pair struct {
	Cert, Key []byte
}

// An Authority signs the certificates of one cluster's nodes.
type Authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	pair Pair
}

// NewAuthority makes the authority of a cluster, valid from now on.
func NewAuthority(cluster string, now time.Time) (*Authority, error) {
	a, err := (*Authority)(nil).sign(&x509.Certificate{
		Subject:        pkix.Name{CommonName: "Baton authority of " + cluster, Organization: []string{"Baton"}},
		KeyUsage:       x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:           true,
		MaxPathLenZero: true,
	}, now)
	if err != nil {
		return nil, fmt.Errorf("make the authority of %s: %w", cluster, err)
	}
	return a, nil
}

// ReadAuthority reads the authority that `baton init` left in two files.
func ReadAuthority(certFile, keyFile string, now time.Time) (*Authority, error) {
	cert, certErr := readCert(certFile)
	key, keyErr := readKey(keyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	if err := errors.Join(checkAuthority(Files{CA: certFile}, cert, now), private(keyFile)); err != nil {
		return nil, err
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		return nil, fmt.Errorf("%s is not the key of %s: use the two that belong together", keyFile, certFile)
	}
	certText, err := os.ReadFile(certFile)
	if err != nil {
		return nil, fmt.Errorf("read the certificate: %w", err)
	}
	keyText, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, fmt.Errorf("read the key: %w", err)
	}
	return &Authority{cert: cert, key: key, pair: Pair{Cert: certText, Key: keyText}}, nil
}

// Pair returns the authority's own certificate and key.
func (a *Authority) Pair() Pair { return a.pair }

// Issue makes the certificate with which a node shows who it is, as server and
// as client. The node's name is its common name and a DNS name in it; addrs are
// the addresses under which others reach the node.
func (a *Authority) Issue(node string, addrs []netip.Addr, now time.Time) (Pair, error) {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: node, Organization: []string{"Baton"}},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:    []string{node},
	}
	for _, addr := range addrs {
		template.IPAddresses = append(template.IPAddresses, net.IP(addr.Unmap().AsSlice()))
	}
	made, err := a.sign(template, now)
	if err != nil {
		return Pair{}, fmt.Errorf("make the certificate of %s: %w", node, err)
	}
	return made.pair, nil
}

// sign makes a key and the certificate for it, valid from now on; without an authority it
// signs itself. The library gives it a random serial number.
func (a *Authority) sign(template *x509.Certificate, now time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	template.NotBefore, template.NotAfter, template.BasicConstraintsValid = now.Add(-backdated), now.Add(Validity), true
	if a == nil {
		a = &Authority{cert: template, key: key}
	} else if template.NotAfter.After(a.cert.NotAfter) {
		template.NotAfter = a.cert.NotAfter
	}

	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	b, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	return &Authority{cert, key, Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: b}),
	}}, nil
}

// Write puts a certificate (mode 0644) and its key (0600) into new files. It
// overwrites nothing, and leaves neither file behind if one cannot be written.
func (p Pair) Write(certFile, keyFile string) error {
	if err := writeNew(keyFile, p.Key, 0o600); err != nil {
		return fmt.Errorf("write the key: %w", err)
	}
	if err := writeNew(certFile, p.Cert, 0o644); err != nil {
		return errors.Join(fmt.Errorf("write the certificate: %w", err), os.Remove(keyFile))
	}
	return nil
}

func writeNew(file string, b []byte, mode os.FileMode) (err error) {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			err = errors.Join(err, os.Remove(file))
		}
	}()

	if err := f.Chmod(mode); err != nil { // whatever the umask says
		return err
	}
	if _, err := f.Write(b); err != nil {
		return err
	}
	return f.Sync()
}
