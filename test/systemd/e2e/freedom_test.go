package e2e_test

import (
	"fmt"
	"testing"
)

// settings are some that the manual shows, which need more than a sandboxed service may do:
// files below /etc with an owner, a program as another user, a key in root's home.
const settings = `
endpoints:
  - {name: nginx, template: {file: /etc/nginx/baton/shop.conf, source: /root/shop.tmpl, owner: "root:mysql", reload: [touch, /etc/nginx/reloaded]}}
  - {name: router, template: {file: /etc/mysqlrouter/shop.conf, source: /root/shop.tmpl}}
  - {name: haproxy, template: {file: /etc/haproxy/conf.d/shop.cfg, source: /root/shop.tmpl}}
hooks:
  - {name: another-user, command: [/usr/bin/sudo, -u, mysql, touch, /var/lib/mysql/sudo], before: [steady]}
  - {name: a-key, command: [/usr/bin/install, -o, mysql, /root/.ssh/authorized_keys, /srv/key], before: [steady]}
`

// TestTheAgentMayDoWhatTheManualShows: under its unit, as an administrator installs it.
func TestTheAgentMayDoWhatTheManualShows(t *testing.T) {
	h := shared(t)
	primary := steady(t, h)
	for _, n := range nodes {
		on(t, h, n, `mkdir -p /etc/nginx/baton /etc/mysqlrouter /etc/haproxy/conf.d
			echo 'server {{.Primary.HostPort}}' >/root/shop.tmpl
			cp /etc/baton/baton.yaml /root; cat >>/etc/baton/baton.yaml <<'END'`+settings+`END
			baton restart`)
	}
	leads := func(to string) {
		t.Helper()
		for _, n := range nodes {
			for _, file := range []string{"/etc/nginx/baton/shop.conf", "/etc/mysqlrouter/shop.conf",
				"/etc/haproxy/conf.d/shop.cfg"} {
				waitFor(t, h, n, fmt.Sprintf("grep -F 'server %s:3306' %s", h.Address(to), file))
			}
			waitFor(t, h, n, "stat -c %U:%G /etc/nginx/baton/shop.conf | grep -x root:mysql; test -e /etc/nginx/reloaded")
		}
	}
	leads(primary)

	on(t, h, primary, "baton switchover")
	now := steady(t, h)
	if now == primary {
		t.Fatalf("%s is still the primary", primary)
	}
	leads(now)
	for _, n := range nodes {
		waitFor(t, h, n, "stat -c %U /var/lib/mysql/sudo /srv/key | uniq | grep -x mysql")
		on(t, h, n, "rm /var/lib/mysql/sudo /srv/key; cp /root/baton.yaml /etc/baton/; baton restart")
	}
	steady(t, h)
}

// TestAnInterfaceThatAppearsLate: an agent that is started before its host's network is
// whole tries again until it is.
func TestAnInterfaceThatAppearsLate(t *testing.T) {
	h := shared(t)
	node := replicaOf(steady(t, h))
	on(t, h, node, "systemctl stop baton; ip link set eth0 down; ip link set eth0 name late0; systemctl start --no-block baton")
	waitFor(t, h, node, "[ $(systemctl show -P NRestarts baton) -gt 1 ]")
	on(t, h, node, "ip link set late0 name eth0; ip link set eth0 up")
	waitFor(t, h, node, "systemctl is-active baton")
	steady(t, h)
}
