package cli

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/baton-db/baton/internal/api"
)

// remote is a daemon on another host, and how to be let in there.
type remote struct{ server, token, ca string }

func (r *remote) register(flags *pflag.FlagSet) {
	flags.StringVar(&r.server, "server", os.Getenv("BATON_SERVER"),
		"`address` of a daemon on another host, such as https://db1:7482 (environment: BATON_SERVER)")
	flags.StringVar(&r.token, "token-file", "", "`file` with the token for --server (or the token in the environment: BATON_TOKEN)")
	flags.StringVar(&r.ca, "ca", os.Getenv("BATON_CA"),
		"`file` with the authority of that daemon's certificate (environment: BATON_CA; default: those that this host trusts)")
	flags.Lookup("server").DefValue, flags.Lookup("ca").DefValue = "", ""
}

func (r *remote) client() (*api.Client, error) {
	token := os.Getenv("BATON_TOKEN")
	if r.token != "" {
		b, err := os.ReadFile(r.token)
		if err != nil {
			return nil, fail(exitUsage, "read the token: %w", err)
		}
		token = string(b)
	}
	if token = strings.TrimSpace(token); strings.ContainsAny(token, " \t\r\n") {
		return nil, fail(exitUsage, "%s holds more than a token: write nothing else into it", cmp.Or(r.token, "BATON_TOKEN"))
	}

	var trusted *x509.CertPool
	if r.ca != "" {
		pem, err := os.ReadFile(r.ca)
		if err != nil {
			return nil, fail(exitUsage, "read the authority: %w", err)
		}
		if trusted = x509.NewCertPool(); !trusted.AppendCertsFromPEM(pem) {
			return nil, fail(exitUsage, "%s holds no certificate: name the file of the authority, such as /etc/baton/tls/ca.crt", r.ca)
		}
	}
	c, err := api.NewRemoteClient(r.server, token, trusted)
	if err != nil {
		return nil, fail(exitUsage, "%w", fmt.Errorf("--server: %w", err))
	}
	return c, nil
}
