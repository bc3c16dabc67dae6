package lab

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"

	"github.com/baton-db/baton/internal/platform/httpclient"
)

// webhookEndpoint builds the endpoint for a configuration service that the agents update with
// signed HTTP requests. Any client can read the value.

type webhookEndpoint struct{ *Endpoints }

func (c webhookEndpoint) endpoint() Endpoint {
	r := Endpoint{
		Name: "webhook", Help: "a configuration service that the agents update with signed HTTP requests and applications query",
		supportsService: true,
		writeFiles:      func() error { return writeFile(c.secretFile(), []byte(c.Secrets.Probe+"\n"), 0o600) },
		configEntry: func() configSection {
			return configSection{"webhook": configSection{"url": c.url(), "method": http.MethodPut, "body": "{{.Value}}",
				"secret_file": c.secretFile(),
				"observe":     configSection{"url": c.url()}}}
		},
		clientTarget: func(ctx context.Context) (string, error) {
			body, err := c.prober.httpGet(ctx, "cl", c.url())
			if err != nil {
				return "", err
			}
			return c.nodeFromValue(body)
		},
		redirect: func(_ context.Context, to string) error {
			return writeFile(c.valueFile(), c.endpointValueFor(to), 0o600)
		},
	}

	r.daemons = func() []daemon {
		return []daemon{{
			name: "centre", host: servicesHost,
			args: []string{c.Binary, "lab", "centre", c.address(servicesHost) + ":8080", c.valueFile(), c.secretFile()},
			ready: func(ctx context.Context) error {
				_, err := c.prober.httpGet(ctx, servicesHost, fmt.Sprintf("http://%s:8080/health", c.address(servicesHost)))
				return err
			},
		}}
	}

	return r
}

func (c webhookEndpoint) url() string {
	return fmt.Sprintf("http://%s:8080/primary", c.address(servicesHost))
}
func (c webhookEndpoint) valueFile() string  { return c.path(servicesHost, "centre.json") }
func (c webhookEndpoint) secretFile() string { return c.path("secrets", "centre.secret") }

// maxConfigValueSize is the maximum size in bytes of the value in the configuration service.
const maxConfigValueSize = 64 << 10

// ConfigServiceHandler implements a configuration service that stores one value in a file. Updates
// must be signed with the secret. Reads need no authentication.
func ConfigServiceHandler(file, secret string) http.Handler {
	var mu sync.Mutex
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /primary", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		b, err := os.ReadFile(file)
		if err != nil {
			http.Error(w, "no value has been set yet", http.StatusNotFound)
			return
		}
		_, _ = w.Write(b)
	})

	mux.HandleFunc("PUT /primary", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxConfigValueSize))
		want := httpclient.Signature(secret, r.Header.Get(httpclient.HeaderTime), body)
		if err == nil && !hmac.Equal([]byte(want), []byte(r.Header.Get(httpclient.HeaderSignature))) {
			err = errors.New("invalid signature")
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if err := writeFile(file, body, 0o600); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})

	return mux
}
