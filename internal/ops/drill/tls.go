package drill

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

// tlsConfigWithCA returns a TLS configuration that requires a server certificate signed by the CA
// in the file ca. ServerName is not set, because the MySQL driver sets it to the host that it
// connects to.
func tlsConfigWithCA(ca string) (*tls.Config, error) {
	pem, err := os.ReadFile(ca)
	if err != nil {
		return nil, fmt.Errorf("--ca: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("--ca: %s contains no certificate in PEM format", ca)
	}
	return &tls.Config{RootCAs: roots}, nil
}
