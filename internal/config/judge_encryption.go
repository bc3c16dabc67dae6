package config

import (
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/redact"
)

// judgeEncryption finds connections that cross the network in plain text, and TLS keys that
// have no effect.
func (l *loader) judgeEncryption() {
	c := l.cfg
	for i, e := range c.Endpoints {
		block := at("endpoints", i, c.KindOf(i))
		switch c.KindOf(i) {
		case "consul":
			l.judgeURLs(block, ".urls", e.Consul.TLS, e.Consul.URLs...)
		case "etcd":
			l.judgeURLs(block, ".endpoints", e.Etcd.TLS, e.Etcd.Endpoints...)
		case "webhook":
			urls := []string{e.Webhook.URL, e.Webhook.Observe.URL}
			for _, request := range e.Webhook.Then {
				urls = append(urls, request.URL)
			}
			l.judgeURLs(block, "", e.Webhook.TLS, urls...)
		case "zookeeper":
			l.judgePlainLogin(block, e.ZooKeeper.User != "" && !e.ZooKeeper.Encrypted, e.ZooKeeper.Servers)
		}
	}
	for i, t := range c.Notify.Targets {
		block := at("notify.targets", i, "")
		if t.Kind == mailKind && t.Security == "none" && t.TLS != (TLS{}) {
			l.failCheck(block+".tls", "has no effect with security: none", "write security: starttls or implicit, or remove tls")
		}
		if t.Kind != mailKind {
			l.judgeURLs(block, ".url", t.TLS, t.URL)
		}
	}
	for i, q := range c.Health.Prometheus {
		if q.User != "" || redact.HasCredentials(q.URL) {
			l.judgeURLs(at("health.prometheus", i, ""), ".url", TLS{}, q.URL)
		}
	}
	l.judgeURLs("http.login", ".issuer", TLS{}, c.HTTP.Login.Issuer)
}

// judgeURLs judges the URLs at block+key, to which the block's TLS keys apply.
func (l *loader) judgeURLs(block, key string, t TLS, urls ...string) {
	if slices.ContainsFunc(l.found.Errors(), func(f Finding) bool { return strings.HasPrefix(f.Key, block+".") }) {
		return // the block is refused already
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
		l.failCheck(block+".tls", "has no effect: no URL is encrypted", "write https://, or remove tls")
	case remote != "":
		l.warn(block+key, "requests to "+remote+" are not encrypted, and neither is a secret in them", "write https://")
	}
}

// judgePlainLogin warns of a login that is sent to another host without TLS.
func (l *loader) judgePlainLogin(block string, plain bool, servers []string) {
	for _, server := range servers {
		if host, _, err := net.SplitHostPort(server); plain && err == nil && !auth.IsLoopback(host) {
			l.warn(block+".user", "the password is sent to "+server+" in plain text", "add encrypted: true")
			return
		}
	}
}

// checkNotifyURLs judges the URLs that notification targets keep in files.
func (c *Config) checkNotifyURLs() Findings {
	l := &loader{cfg: c}
	secrets, _ := c.NotifySecrets() // Passwords reports files that cannot be read
	for i, t := range c.Notify.Targets {
		l.judgeURLs(at("notify.targets", i, ""), ".url_file", t.TLS, secrets[i].URL.Reveal())
	}
	return l.found
}

// judgeInlineCredentials warns of credentials that are written into a value instead of a file.
func (l *loader) judgeInlineCredentials() {
	for _, x := range l.cfg.values() {
		if !redact.HasCredentials(write(x.v)) {
			continue
		}
		var mend string
		switch {
		case x.key.Path == "health.prometheus[].url":
			mend = "use user and password_file"
		case x.key.Path == "notify.targets[].url" && !hasLogin(write(x.v)):
			mend = "write the URL into a file, and name that in url_file"
		case strings.HasPrefix(x.key.Path, "endpoints[].webhook.") && !hasLogin(write(x.v)):
			mend = "write it into secret_file, and {{secret}} in its place"
		default:
			continue
		}
		l.warn(x.path, "contains a credential, which every reader of the configuration can see", mend)
	}
}

// hasLogin reports whether a value is a URL with user:password@, which urlOf already refuses.
func hasLogin(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.User != nil
}
