package endpointmgr

import (
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
)

func TestServiceEndpoints_PublishConfiguredPortOrFirstServicePort(t *testing.T) {
	var bodies sync.Map
	url := startHTTPServer(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies.Store(r.URL.Path, string(body))
	})
	r := startCluster(t, nil, "service: {ports: [80, 443]}", fmt.Sprintf(`
  - {name: first, webhook: {url: "%[1]s/first", body: %[2]q}}
  - {name: chosen, port: 443, webhook: {url: "%[1]s/chosen", body: %[2]q}}
`, url, "{{.Primary.HostPort}}{{range .Replicas}} {{.Port}}{{end}}"))
	r.becomePrimary()
	for path, want := range map[string]string{"/first": "10.77.0.11:80 80 80", "/chosen": "10.77.0.11:443 443 443"} {
		r.waitUntil(t, func() string {
			if got, _ := bodies.Load(path); got != want {
				return fmt.Sprintf("%s received %q, want %q", path, got, want)
			}
			return ""
		})
	}
}
