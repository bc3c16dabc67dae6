package public

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/config"
)

// LoadServerTLS returns the TLS configuration of a listener. If files.CA is set, the configuration
// requires client certificates.
func LoadServerTLS(files config.TLS) (*tls.Config, error) {
	c := &reloadingCertificate{files: files}
	if _, err := c.getCertificate(nil); err != nil {
		return nil, err
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, GetCertificate: c.getCertificate}
	if files.CA == "" {
		return secure, nil
	}
	pem, err := os.ReadFile(files.CA)
	if err != nil {
		return nil, fmt.Errorf("read the client CA: %w", err)
	}
	secure.ClientCAs, secure.ClientAuth = x509.NewCertPool(), tls.RequireAndVerifyClientCert
	if !secure.ClientCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("read the client CA: %s contains no certificate", files.CA)
	}
	return secure, nil
}

// reloadingCertificate is a certificate that is reloaded when its file changes, as short-lived
// certificates require.
type reloadingCertificate struct {
	files config.TLS

	mu      sync.Mutex
	cert    *tls.Certificate
	modTime time.Time // modification time of the file
}

// getCertificate returns the certificate. If the file cannot be loaded, it returns the previous
// certificate.
func (c *reloadingCertificate) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(c.files.Cert)
	if err == nil && c.cert != nil && info.ModTime().Equal(c.modTime) {
		return c.cert, nil
	}
	var pair tls.Certificate
	if err == nil {
		pair, err = tls.LoadX509KeyPair(c.files.Cert, c.files.Key)
	}
	switch {
	case err == nil:
		c.cert, c.modTime = &pair, info.ModTime()
	case c.cert == nil:
		return nil, fmt.Errorf("load the certificate: %w", err)
	}
	return c.cert, nil
}
