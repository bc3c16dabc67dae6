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

// A config centre that is told by signed HTTP requests, and tells whoever asks.

type centre struct{ *Endpoints }

func (c centre) endpoint() Endpoint {
	r := Endpoint{
		Name: "webhook", Help: "a config centre that takes signed HTTP requests, which applications ask",
		files: func() error { return writeFile(c.secret(), []byte(c.Secrets.Probe+"\n"), 0o600) },
		entry: func() section {
			return section{"webhook": section{"url": c.url(), "method": http.MethodPut, "body": "{{.Value}}",
				"secret_file": c.secret(),
				"observe":     section{"url": c.url()}}}
		},
		leads: func(ctx context.Context) (string, error) {
			body, err := c.visitor.overHTTP(ctx, "cl", c.url())
			if err != nil {
				return "", err
			}
			return c.nodeIn(body)
		},
		meddle: func(_ context.Context, to string) error {
			return writeFile(c.file(), c.valueFor(to), 0o600)
		},
	}

	r.daemons = func() []daemon {
		return []daemon{{
			name: "centre", host: servicesName,
			args: []string{c.Binary, "lab", "centre", c.address(servicesName) + ":8080", c.file(), c.secret()},
			ready: func(ctx context.Context) error {
				_, err := c.visitor.overHTTP(ctx, servicesName, fmt.Sprintf("http://%s:8080/health", c.address(servicesName)))
				return err
			},
		}}
	}

	return r
}

func (c centre) url() string    { return fmt.Sprintf("http://%s:8080/primary", c.address(servicesName)) }
func (c centre) file() string   { return c.path(servicesName, "centre.json") }
func (c centre) secret() string { return c.path("secrets", "centre.secret") }

// mostInCentre is how much a value may have, in bytes.
const mostInCentre = 64 << 10

// Centre is a config centre of one value, kept in a file. It believes only who knows the
// secret, and tells everybody.
func Centre(file, secret string) http.Handler {
	var mu sync.Mutex
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /primary", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		b, err := os.ReadFile(file)
		if err != nil {
			http.Error(w, "there is no value yet", http.StatusNotFound)
			return
		}
		_, _ = w.Write(b)
	})

	mux.HandleFunc("PUT /primary", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, mostInCentre))
		want := httpclient.Signature(secret, r.Header.Get(httpclient.HeaderTime), body)
		if err == nil && !hmac.Equal([]byte(want), []byte(r.Header.Get(httpclient.HeaderSignature))) {
			err = errors.New("the signature is wrong")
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
