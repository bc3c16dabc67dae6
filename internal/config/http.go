package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// HTTP is where load balancers and Prometheus may ask a node.
type HTTP struct {
	Listen []string `key:"listen"`
	TLS    TLS      `key:"tls"` // CA: of clients
	// Proxies are those that speak for others, Certificates who may do what with one.
	Proxies      []string `key:"proxies"`
	Certificates []string `key:"certificates"`
	Login        Login    `key:"login"`
}

// Login is a provider of logins, by OpenID Connect.
type Login struct {
	Issuer     string   `key:"issuer"`
	ClientID   string   `key:"client_id"`
	SecretFile string   `key:"secret_file"`
	URL        string   `key:"url"`
	Claim      string   `key:"claim"`
	Roles      []string `key:"roles"`
}

// Trusted are the addresses of the proxies.
func (h HTTP) Trusted() []netip.Prefix {
	var all []netip.Prefix
	for _, text := range h.Proxies {
		if p, ok := network(text); ok {
			all = append(all, p)
		}
	}
	return all
}

// network reads an address, or a network of them.
func network(text string) (netip.Prefix, bool) {
	if p, err := netip.ParsePrefix(text); err == nil {
		return p.Masked(), true
	}
	a, err := netip.ParseAddr(text)
	return netip.PrefixFrom(a, a.BitLen()), err == nil
}

// Roles reads who has which role: names in certificates, or groups.
func Roles(list []string) map[string]auth.Role {
	all := map[string]auth.Role{}
	for _, text := range list {
		name, role, _ := strings.Cut(text, "=")
		all[name] = auth.Role(role)
	}
	return all
}

// nameWithRole judges one entry of such a list.
func nameWithRole(text string) (what, mend string) {
	const like = "write it like dba=operator"
	name, role, ok := strings.Cut(text, "=")
	if !ok || name == "" {
		return fmt.Sprintf("%q is no name with a role", text), like
	}
	if _, err := auth.ParseRole(role); err != nil {
		return err.Error(), like
	}
	return "", ""
}

func httpKeys() []Key {
	return []Key{
		key("http.listen", Words).like(`["10.77.0.11:7482"]`).once("name every address once").
			fits(isAddressWithPort, "is no address with a port",
				`write it like 10.77.0.11:7482, "[fd77::11]:7482", or 0.0.0.0:7482 for all of this host's`).
			doc("Addresses with ports on which this node answers load balancers and Prometheus: /primary, /replica, /throttle, /health, /cluster, /history, /metrics. A browser finds the cluster's page there, and programs the API below /v1. Empty: none; everything is on the unix socket, too.",
				"Whoever reaches it can read the status of the cluster: use an address of your own network, or ask for certificates. Nothing else is told, and nothing changed, without a token or a certificate, and those need TLS."),
		key("http.tls.cert", File).doc("The certificate shown there; then only TLS is spoken. Empty: plain HTTP, and on the same port TLS with the agents' own certificate (tls.cert). It is read anew when the file changes."),
		key("http.tls.key", File).doc("The key of that certificate."),
		key("http.tls.ca", File).doc("The authority of clients: only those with a certificate of it are answered. Empty: everybody is."),
		key("http.certificates", Words).like(`["ci.example.com=operator"]`).checked(nameWithRole).
			doc("What those may do who show a certificate, by a name in it: viewer, operator or administrator. Others with a certificate of http.tls.ca are viewers. Without http.tls the certificates of the cluster's own authority count, but only those named here."),
		key("http.login.issuer", Text).like("https://id.example.com/realms/shop").checked(urlOf("a provider of logins", "https://id.example.com")).
			doc("Who knows your people, by OpenID Connect: they log in to the page there. Empty: with tokens alone."),
		key("http.login.client_id", Text).like("baton").doc("As what the page is registered there."),
		key("http.login.secret_file", File).doc("The file with the secret of that registration."),
		key("http.login.url", Text).like("https://db1.example.com:7482").checked(urlOf("this page", "https://db1.example.com:7482")).
			doc("This page's own address in a browser. The provider sends people back to /sso-back below it."),
		key("http.login.claim", Text).byDefault("groups").doc("Which claim lists somebody's groups, in the ID token or in what the provider tells besides (UserInfo)."),
		key("http.login.roles", Words).like(`["dba=administrator", "*=viewer"]`).checked(nameWithRole).
			doc("What each group may do: viewer, operator or administrator; * is everybody who can log in there."),
		key("http.proxies", Words).like(`["10.0.0.5", "10.1.0.0/24"]`).
			fits(func(text string) bool { _, ok := network(text); return ok }, "is no address or network", "write it like 10.0.0.5 or 10.1.0.0/24").
			doc("Reverse proxies before this listener: what they say of a client's address and of its encryption (X-Forwarded-For, X-Forwarded-Proto) is believed."),
	}
}

func (l *loader) judgeHTTP() {
	h := l.cfg.HTTP
	for i, address := range h.Listen {
		l.judgePort(at("http.listen", i, ""), address)
	}
	if login := h.Login; login.Issuer != "" {
		for name, value := range map[string]string{"client_id": login.ClientID, "secret_file": login.SecretFile, "url": login.URL,
			"roles": strings.Join(login.Roles, "")} {
			if value == "" {
				l.report("http.login."+name, "is missing", "a provider of logins needs client_id, secret_file, url and roles")
			}
		}
	}
	if len(h.Certificates) > 0 && h.TLS.CA == "" && (h.TLS.Cert != "" || l.cfg.TLS.Cert == "") {
		l.failCheck("http.certificates", "has no effect: clients are not asked for a certificate",
			"set http.tls.ca to the authority of the clients, or remove http.certificates")
	}
	switch t := h.TLS; {
	case (t.Cert == "") != (t.Key == ""):
		l.report("http.tls", "a certificate and its key belong together",
			"give both http.tls.cert and http.tls.key, or neither")
	case t.CA != "" && t.Cert == "":
		l.report("http.tls.ca", "clients can show a certificate only where this node has one",
			"give http.tls.cert and http.tls.key, too")
	case t.Cert != "" && len(h.Listen) == 0:
		l.report("http.tls", "there is nothing to encrypt", "add http.listen, or remove http.tls")
	}
}

// judgePort: who else of ours listens there.
func (l *loader) judgePort(path, address string) {
	c := l.cfg
	on, _ := netip.ParseAddrPort(address)
	port := on.Port()
	taken := func(by int, key, who string) {
		if port != 0 && int(port) == by {
			l.report(path, fmt.Sprintf("%s uses port %d", who, port), "choose another port, or change "+key)
		}
	}
	if !c.Store.External() {
		taken(c.Store.PeerPort, "store.peer_port", "the embedded store")
	}
	taken(c.PeerLink.Port, "peer.port", "the link between the agents")
	if n, ok := c.NodeNamed(c.Node); ok && n.Role == cluster.DataRole {
		taken(c.ServerOf(c.Node).Port, "server.port", "the server")
	}
}

// checkPublicTLS judges the files of http.tls. None of them keeps an agent from
// starting: the cluster runs without that listener.
func (c *Config) checkPublicTLS(now time.Time) Findings {
	t := c.HTTP.TLS
	found := c.checkTLS("http.tls", TLS{Cert: t.Cert, Key: t.Key}, nil, now)
	if t.CA != "" {
		found = append(found, c.checkTLS("http.tls", TLS{CA: t.CA}, nil, now)...)
	}
	return found.asWarnings()
}
