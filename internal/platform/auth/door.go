package auth

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Refusal is why somebody is not let in.
type Refusal struct {
	Status  int // of HTTP
	Message string
	Mend    string
}

func (r *Refusal) Error() string { return r.Message + ": " + r.Mend }

// Door finds out who asks over the network.
type Door struct {
	Book *Book
	Now  func() time.Time
	// Cookie is the name under which browsers keep their session.
	Cookie string
	// Certificates are the roles of those who show a certificate, by a name in it. One
	// that is accepted and not named here may see the cluster.
	Certificates map[string]Role
	// NamedOnly treats a certificate that Certificates does not name as anonymous. It is for the
	// cluster's own CA, which has also signed the certificates of removed nodes.
	NamedOnly bool
	// Proxies are those whose word counts on whom they speak for.
	Proxies []netip.Prefix

	tries tries
	cross http.CrossOriginProtection
}

// Who says who asks. An error is always a *Refusal.
func (d *Door) Who(r *http.Request) (Person, error) {
	from, secure := d.origin(r)
	if err := d.patience(from); err != nil {
		return Person{}, err
	}
	secret, given := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if given {
		return d.byToken(r, strings.TrimSpace(secret), from, secure)
	}
	if other := r.Header.Get("Authorization"); other != "" && r.Header.Get("X-Forwarded-For") == "" {
		return Person{}, &Refusal{Status: http.StatusUnauthorized, Message: "this way of showing who one is is not known",
			Mend: "send the header Authorization: Bearer TOKEN"}
	}

	// What a browser adds by itself proves nothing about which page sent it.
	if err := d.cross.Check(r); err != nil {
		return Person{}, &Refusal{Status: http.StatusForbidden, Message: "another site's page sent this request",
			Mend: "use this cluster's own page"}
	}
	if cookie, err := r.Cookie(d.Cookie); err == nil && secure {
		t, err := d.Book.Holder(r.Context(), cookie.Value)
		if err == nil && t.Session != "" {
			return Person{Name: t.Session, Role: t.Role, Means: ByLogin, From: from}, nil
		}
	}
	if name, role, ok := d.certified(r); ok {
		return Person{Name: name, Role: role, Means: ByCertificate, From: from}, nil
	}
	return Person{From: from}, nil
}

// patience refuses an address from which too many wrong tokens came.
func (d *Door) patience(from string) error {
	wait := d.tries.spent(from, d.Now())
	if wait == 0 {
		return nil
	}
	return &Refusal{Status: http.StatusTooManyRequests, Message: "too many wrong tokens came from this address",
		Mend: fmt.Sprintf("wait for %s", wait.Round(time.Second))}
}

// plain is what somebody hears who would show a secret to the whole network.
var plain = &Refusal{Status: http.StatusForbidden, Message: "this connection is not encrypted, so nobody can show here who they are",
	Mend: "use https: set http.tls, or name the proxy that does it in http.proxies"}

func (d *Door) byToken(r *http.Request, secret, from string, secure bool) (Person, error) {
	if !secure {
		refusal := *plain
		refusal.Mend += "; revoke the token that was sent"
		return Person{}, &refusal
	}
	t, err := d.Check(r, secret)
	if err != nil {
		return Person{}, err
	}
	return Person{Name: t.Name, Role: t.Role, Means: ByToken, From: from}, nil
}

// Check finds a token that somebody shows, and counts the wrong ones.
func (d *Door) Check(r *http.Request, secret string) (Token, error) {
	from, secure := d.origin(r)
	if !secure {
		return Token{}, plain
	}
	if err := d.patience(from); err != nil {
		return Token{}, err
	}
	t, err := d.Book.Holder(r.Context(), secret)
	if err == nil && t.Session != "" {
		err = ErrUnknown // a browser's session is no token for others
	}
	if err == nil {
		return t, nil
	}
	d.tries.failed(from, d.Now())
	mend := "make one with `baton token add`"
	if !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrExpired) {
		mend = "try again"
	}
	return Token{}, &Refusal{Status: http.StatusUnauthorized, Message: err.Error(), Mend: mend}
}

// Secure reports whether nobody can read what passes between there and here.
func (d *Door) Secure(r *http.Request) bool {
	_, secure := d.origin(r)
	return secure
}

// origin is the address that asks, and whether nobody on the way can read along. Of what
// proxies say only that counts which the last one not named as ours cannot have made up.
func (d *Door) origin(r *http.Request) (from string, secure bool) {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	at, _ := netip.ParseAddr(host)
	at = at.Unmap().WithZone("")
	secure = r.TLS != nil || at.IsLoopback() && r.Header.Get("X-Forwarded-For") == ""
	if !d.ours(at) {
		return subscriber(at), secure
	}

	secure = r.Header.Get("X-Forwarded-Proto") == "https"
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		before, err := netip.ParseAddr(strings.TrimSpace(hop))
		if err != nil {
			break
		}
		if at = before.Unmap(); !d.ours(at) {
			break
		}
	}
	return subscriber(at), secure
}

func (d *Door) ours(a netip.Addr) bool {
	return slices.ContainsFunc(d.Proxies, func(p netip.Prefix) bool { return p.Contains(a) })
}

// subscriber is an address as it is counted: with IPv6 everybody has a network of them.
func subscriber(a netip.Addr) string {
	if a.Is6() && !a.IsLoopback() {
		if p, err := a.Prefix(64); err == nil {
			return p.String()
		}
	}
	return a.String()
}

// certified is who has shown a certificate that was accepted.
func (d *Door) certified(r *http.Request) (string, Role, bool) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return "", Anybody, false
	}
	shown := r.TLS.PeerCertificates[0]
	names := append([]string{shown.Subject.CommonName}, shown.DNSNames...)
	names = append(names, shown.EmailAddresses...)
	for _, name := range names {
		if role, ok := d.Certificates[name]; ok && name != "" {
			return name, role, true
		}
	}
	return shown.Subject.CommonName, Viewer, !d.NamedOnly
}

// IsLoopback reports whether a host name or address is this host's loopback interface, where
// plain text does not cross a network.
func IsLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && a.Unmap().IsLoopback()
}
