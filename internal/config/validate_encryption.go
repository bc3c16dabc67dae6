package config

import (
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/redact"
)

// validateEncryption reports connections that cross the network unencrypted, and TLS settings that
// have no effect.
func (l *loader) validateEncryption() {
	c := l.cfg
	for i, e := range c.Endpoints {
		block := listEntryPath("endpoints", i, c.EndpointKindOf(i))
		switch c.EndpointKindOf(i) {
		case "consul":
			l.validateURLEncryption(block, ".urls", e.Consul.TLS, e.Consul.URLs...)
		case "etcd":
			l.validateURLEncryption(block, ".endpoints", e.Etcd.TLS, e.Etcd.Endpoints...)
		case "webhook":
			urls := []string{e.Webhook.URL, e.Webhook.Observe.URL}
			for _, request := range e.Webhook.Then {
				urls = append(urls, request.URL)
			}
			l.validateURLEncryption(block, "", e.Webhook.TLS, urls...)
		case "zookeeper":
			l.warnPlaintextLogin(block, e.ZooKeeper.User != "" && !e.ZooKeeper.Encrypted, e.ZooKeeper.Servers)
		}
	}
	for i, t := range c.Notify.Targets {
		block := listEntryPath("notify.targets", i, "")
		if t.Kind == mailKind && t.Security == "none" && t.TLS != (TLS{}) {
			l.reportConfigCheckOnlyError(block+".tls", "has no effect with security: none", "set security: starttls or implicit, or remove tls")
		}
		if t.Kind != mailKind {
			l.validateURLEncryption(block, ".url", t.TLS, t.URL)
		}
	}
	for i, q := range c.Health.Prometheus {
		l.warnPlaintextPrometheusLogin(listEntryPath("health.prometheus", i, ""), q)
	}
	for i, check := range c.Service.Checks {
		l.warnPlaintextPrometheusLogin(listEntryPath(serviceCheckList, i, "prometheus"), check.PrometheusQuery())
	}
	l.validateURLEncryption("http.login", ".issuer", TLS{}, c.HTTP.Login.Issuer)
}

func (l *loader) warnPlaintextPrometheusLogin(block string, q PrometheusQuery) {
	if q.User != "" || redact.HasCredentials(q.URL) {
		l.validateURLEncryption(block, ".url", TLS{}, q.URL)
	}
}

// validateURLEncryption checks the URLs of one key in a configuration block. It reports unencrypted
// URLs of remote hosts, and TLS settings in the block that no URL uses.
func (l *loader) validateURLEncryption(block, key string, t TLS, urls ...string) {
	if slices.ContainsFunc(l.findings.Errors(), func(f Finding) bool { return strings.HasPrefix(f.Key, block+".") }) {
		return // the block already has an error
	}
	var plain, encrypted bool
	var remote string
	for _, text := range urls {
		beforeTemplate, _, _ := strings.Cut(text, "{{")
		switch u, err := url.Parse(beforeTemplate); {
		case err != nil:
		case u.Scheme == "https":
			encrypted = true
		case u.Scheme == "http":
			if plain = true; remote == "" && !auth.IsLoopback(u.Hostname()) {
				remote = u.Host
			}
		}
	}
	switch {
	case plain && !encrypted && t != (TLS{}):
		l.reportConfigCheckOnlyError(block+".tls", "has no effect: no URL is encrypted", "use https://, or remove tls")
	case remote != "":
		l.reportWarning(block+key, "requests to "+remote+" are not encrypted, including any secrets in them", "use https://")
	}
}

// warnPlaintextLogin warns about a password that is sent to another host without TLS.
func (l *loader) warnPlaintextLogin(block string, plain bool, servers []string) {
	for _, server := range servers {
		if host, _, err := net.SplitHostPort(server); plain && err == nil && !auth.IsLoopback(host) {
			l.reportWarning(block+".user", "the password is sent to "+server+" in plain text", "add encrypted: true")
			return
		}
	}
}

// checkNotifyURLEncryption checks the encryption of the notification URLs that are stored in files.
func (c *Config) checkNotifyURLEncryption() Findings {
	l := &loader{cfg: c}
	secrets, _ := c.NotifySecrets() // the error is ignored here, because Config.Passwords reports unreadable files
	for i, t := range c.Notify.Targets {
		l.validateURLEncryption(listEntryPath("notify.targets", i, ""), ".url_file", t.TLS, secrets[i].URL.Reveal())
	}
	return l.findings
}

// warnInlineCredentials warns about credentials that are written in the configuration itself
// instead of in a separate secret file.
func (l *loader) warnInlineCredentials() {
	for _, x := range l.cfg.flattenValues() {
		if !redact.HasCredentials(formatValue(x.v)) {
			continue
		}
		var remedy string
		switch {
		case x.key.Path == "health.prometheus[].url", x.key.Path == serviceCheckList+"[].prometheus.url":
			remedy = "use user and password_file"
		case x.key.Path == "notify.targets[].url" && !hasURLCredentials(formatValue(x.v)):
			remedy = "store the URL in a file, and specify that file in url_file"
		case strings.HasPrefix(x.key.Path, "endpoints[].webhook.") && !hasURLCredentials(formatValue(x.v)):
			remedy = "store it in secret_file, and replace it here with {{secret}}"
		default:
			continue
		}
		l.reportWarning(x.path, "contains a credential, which every reader of the configuration can see", remedy)
	}
}

// hasURLCredentials reports whether text is a URL that contains user:password@. Such a URL needs no
// warning, because urlValidator already rejects it.
func hasURLCredentials(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.User != nil
}
