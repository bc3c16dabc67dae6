package endpointmgr

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/baton-db/baton/internal/endpoint/dns/rfc2136/dnstest"
)

// Real endpoints of several kinds fail in different ways at the same time. The status, the log and
// the timeline show each failure without secrets, and failed calls are retried. The healthy
// endpoint points to this node throughout.
func TestEndpointFailures_AreReportedAndRetried(t *testing.T) {
	const right, wrong, keys = "cmlnaHQgcmlnaHQgcmlnaHQgcmlnaHQgcmlnaHQhISE=",
		"d3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmcgd3JvbmchISE=", "AKIDEXAMPLE:hunter2hunter2hunter2"
	bind := dnstest.StartBIND(t, dnstest.Zone{Name: "shop.test",
		Key:             dnstest.Key{Name: "baton", Algorithm: "hmac-sha256", Secret: right},
		UnprivilegedKey: dnstest.Key{Name: "stranger", Algorithm: "hmac-sha256", Secret: wrong}, ReadOnlyZone: "fixed.test"})

	denied := startHTTPServer(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `<ErrorResponse><Error><Type>Sender</Type><Code>AccessDenied</Code><Message>User: arn:aws:iam::1:user/baton is not authorized to perform: route53:ListResourceRecordSets</Message></Error><RequestId>r1</RequestId></ErrorResponse>`)
	})
	var broken, throttled, tokenRequests atomic.Int64
	failing := startHTTPServer(t, func(w http.ResponseWriter, r *http.Request) {
		if broken.Add(1) <= 2 {
			http.Error(w, "stack trace", http.StatusInternalServerError)
		}
	})
	busy := startHTTPServer(t, func(w http.ResponseWriter, r *http.Request) {
		throttled.Add(1)
		w.Header().Set("Retry-After", "3600")
		http.Error(w, "slow down", http.StatusTooManyRequests)
	})
	hung := startHTTPServer(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // so that the server notices when the client disconnects
		<-r.Context().Done()
	})
	echo := startHTTPServer(t, func(w http.ResponseWriter, r *http.Request) {
		tokenRequests.Add(1)
		http.Error(w, "no such token: "+r.Header.Get("Authorization"), http.StatusUnauthorized)
	})
	healthy := startHTTPServer(t, func(http.ResponseWriter, *http.Request) {})

	dns := func(name, of, key, algorithm, file string) string {
		return fmt.Sprintf("  - {name: %s, timeout: 5s, dns: {name: db.%s, zone: %s, servers: [%q], key: %s, algorithm: %s, secret_file: %s}}\n", name, of, of, bind.Addr, key, algorithm, file)
	}
	web := func(name, url, more string) string {
		limit := "20s" // a loaded machine responds slowly, and only one endpoint should time out
		if name == "hangs" {
			limit = "500ms"
		}
		return fmt.Sprintf("  - {name: %s, timeout: %s, check: 1s, webhook: {url: %s/, body: \"{{.Primary.Node}}\"%s}}\n",
			name, limit, url, more)
	}
	d := startAsPrimary(t, map[string]string{"right": right, "wrong": wrong, "keys": keys, "token": "hunter2-token",
		"source": "primary {{.Primary.Node}}\n"},
		dns("dns-secret", "shop.test", "baton", "hmac-sha256", "wrong")+
			dns("dns-algorithm", "shop.test", "baton", "hmac-sha512", "right")+
			dns("dns-zone", "fixed.test", "baton", "hmac-sha256", "right")+
			dns("dns-forbidden", "shop.test", "stranger", "hmac-sha256", "wrong")+
			fmt.Sprintf("  - {name: permission, timeout: 5s, route53: {name: db.shop.test, zone: Z0123456789ABCDEFGHIJ, keys_file: keys, url: %s}}\n", denied)+
			web("broken", failing, "")+web("throttled", busy, "")+web("hangs", hung, "")+web("healthy", healthy, "")+
			web("token", echo, `, headers: ["Authorization: {{secret}}"], secret_file: token`)+
			"  - {name: refused, template: {source: source, file: out.txt, check: [sh, -c, \"echo invalid configuration >&2; exit 3\"], reload: [\"true\"]}}\n"+
			"  - {name: missing-socket, haproxy: {sockets: [/nowhere/haproxy.sock], backend: db, server: primary}}\n")

	wants := map[string]string{
		"dns-secret":     "BADSIG: the server's key with that name has a different secret or algorithm",
		"dns-algorithm":  "BADKEY: the server has no key baton with algorithm hmac-sha512",
		"dns-zone":       "REFUSED: the server does not allow key baton to update db.fixed.test",
		"dns-forbidden":  "REFUSED: the server does not allow key stranger to update db.shop.test",
		"permission":     "lack the permission",
		"throttled":      "429",
		"hangs":          "no response within 500ms",
		"token":          "401",
		"refused":        "invalid configuration",
		"missing-socket": "/nowhere/haproxy.sock",
	}
	named := func() string {
		for name, want := range wants {
			if got := d.status(name); !strings.Contains(got, want) {
				return fmt.Sprintf("the status of %s is %q, want it to contain %q", name, got, want)
			}
		}
		return ""
	}
	d.waitUntil(t, named)
	d.waitUntil(t, func() string {
		for name, tries := range map[string]int64{"broken": broken.Load() - 2, "token": tokenRequests.Load() - 1} {
			if tries < 1 {
				return name + " was not retried"
			}
		}
		for _, name := range []string{"healthy", "broken"} {
			if got := d.status(name); !strings.Contains(got, "was set to db1") {
				return fmt.Sprintf("the status of %s is %q", name, got)
			}
		}
		return named()
	})
	for name, want := range wants {
		if events := d.endpointEvents(name); !strings.Contains(events, "failed: ") || !strings.Contains(events, want) {
			t.Errorf("the timeline of %s is:\n%s\nwant it to contain %q", name, events, want)
		}
		if !strings.Contains(d.log.String(), "endpoint="+name) ||
			!strings.Contains(strings.ReplaceAll(d.log.String(), `\"`, `"`), want) {
			t.Errorf("the log for %s does not contain %q:\n%s", name, want, d.log)
		}
	}
	if events := d.endpointEvents("broken"); !strings.Contains(events, "failed: ") || !strings.Contains(events, "500") ||
		!strings.Contains(events, "ok: 3 attempts") {
		t.Errorf("the timeline of the endpoint that succeeds at the third attempt is:\n%s", events)
	}
	if events := d.endpointEvents("healthy"); strings.Contains(events, "failed") || !strings.Contains(events, "ok: ") {
		t.Errorf("the timeline of the healthy endpoint is:\n%s", events)
	}
	if n := throttled.Load(); n > 2 {
		t.Errorf("an endpoint with Retry-After of one hour was called %d times", n)
	}
	condition := d.condition()
	for name, want := range wants {
		if !strings.Contains(condition, want) {
			t.Errorf("the condition for %s does not contain %q: %s", name, want, condition)
		}
	}
	everything := d.log.String() + condition
	for name := range wants {
		everything += d.status(name) + d.endpointEvents(name)
	}
	for _, secret := range []string{right, wrong, "hunter2"} {
		if strings.Contains(everything, secret) {
			t.Errorf("%s is shown", secret)
		}
	}
}
