package config

import (
	"strings"
	"testing"
)

// nginxServiceConfig is a service cluster whose nginx endpoint is on line 9.
func nginxServiceConfig(keys string) string {
	return `node: web1
cluster: web
nodes:
  - {name: web1, address: 10.77.0.31}
  - {name: web2, address: 10.77.0.32}
  - {name: px1, address: 10.77.0.30, role: witness}
service: {ports: [8080]}
endpoints:
  - {name: proxy, nginx: {file: /etc/nginx/baton/web.conf, upstream: web, ` + keys + "}}\n"
}

func TestValidate_ChecksNginxServerParameters(t *testing.T) {
	const here = "baton.yaml:9: endpoints[0].nginx."
	for name, tt := range map[string]struct {
		keys string
		want []string
	}{
		"valid":                               {"backup: true, weights: [web1=5, web2=5], max_fails: 3, fail_timeout: 1m", nil},
		"zero values":                         {"backup: true, max_fails: 0, fail_timeout: 0s", nil},
		"defaults, as printed by config show": {"backup: false, max_fails: 1, fail_timeout: 10s", nil},
		"invalid weights": {"backup: true, weights: [5, web1=0, web1=2, web2=1 down, px1=1001]", []string{
			here + `weights[0]: "5" does not specify both a node and a weight; use a value such as web1=5`,
			here + `weights[1]: "0" is not a valid weight; use a whole number from 1 to 1000`,
			here + "weights[2]: web1 already appears on line 9; list each node only once",
			here + `weights[3]: "1 down" is not a valid weight; use a whole number from 1 to 1000`,
			here + `weights[4]: "1001" is not a valid weight; use a whole number from 1 to 1000`,
			here + `weights[4]: "px1" is not a data node; use web1 or web2`}},
		"fraction of a second": {"backup: true, fail_timeout: 500ms", []string{
			here + "fail_timeout: nginx accepts only whole seconds, not 500ms; use a value such as 1s"}},
		"without backup servers": {"max_fails: 3", []string{
			"baton.yaml:9: warning: endpoints[0].nginx.max_fails: has no effect, because the upstream has only one server; remove this key, or set backup: true for a service"}},
		"database probe": {"through: 127.0.0.1:80", []string{
			here + "through: expects the greeting of a database server, but the upstream points to a service; remove this key"}},
	} {
		t.Run(name, func(t *testing.T) { wantFindings(t, nginxServiceConfig(tt.keys), tt.want...) })
	}
}

func TestValidate_NginxBackupIsRefusedForDatabase(t *testing.T) {
	wantFindings(t, validConfig+"endpoints:\n  - {name: lb, nginx: {file: /etc/nginx/baton/shop.conf, upstream: shop, backup: true}}\n",
		"baton.yaml:12: endpoints[0].nginx.backup: would send clients to a replica, where an account that may ignore read_only can write; remove this key: it applies only to a service")
}

// The hash of a file without these keys is in testdata/hash.
func TestSettingsHash_CoversNginxServerParameters(t *testing.T) {
	const keys = "backup: true, weights: [web1=5], max_fails: 3, fail_timeout: 30s"
	hash := mustParse(t, nginxServiceConfig(keys)).SettingsHash()
	for from, to := range map[string]string{"true": "false", "=5": "=6", ": 3,": ": 4,", "30s": "31s"} {
		changed, _ := Parse("baton.yaml", []byte(nginxServiceConfig(strings.Replace(keys, from, to, 1))))
		if changed.SettingsHash() == hash {
			t.Errorf("replacing %q with %q does not change the hash", from, to)
		}
	}
}

func TestNginx_HasFailureLimitOnlyIfConfigured(t *testing.T) {
	for keys, want := range map[string]bool{"port: 80": false, "backup: true": true, "max_fails: 0": true, "fail_timeout: 0s": true} {
		cfg, _ := Parse("baton.yaml", []byte(nginxServiceConfig(keys)))
		if got := cfg.Endpoints[0].Nginx.HasFailureLimit(); got != want {
			t.Errorf("with %s, HasFailureLimit() = %t", keys, got)
		}
	}
}
