package config

import (
	"fmt"
	"slices"
	"strings"
)

// destinationKeys lists the endpoint keys, in addition to url, that determine where the endpoint's
// secret is sent and whether it is encrypted in transit. The webhook templates are included because
// they can contain the secret.
var destinationKeys = []string{
	"consul.urls", "etcd.endpoints", "mysqlrouter.listen", "proxysql.admins", "proxysql.any_name", "proxysql.encrypted",
	"webhook.body", "webhook.headers", "webhook.then[].body", "zookeeper.encrypted", "zookeeper.servers",
}

// KeysSendingSecretsToNewHosts returns the keys in the new configuration next that would make this
// node send a secret to a new destination. A destination is new if neither the current
// configuration nor the host's own file contains it.
func (c *Config) KeysSendingSecretsToNewHosts(next *Config) []string {
	known := []map[string]string{c.secretDestinations()}
	if file, _ := LoadWithSettings(c.File, Shared{}); file != nil {
		known = append(known, file.secretDestinations())
	}
	var keys []string
	for key, value := range next.secretDestinations() {
		if !slices.ContainsFunc(known, func(before map[string]string) bool { return before[key] == value }) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// secretDestinations returns the values that decide where secrets are sent, by key. Entries of
// lists are identified by name.
func (c *Config) secretDestinations() map[string]string {
	all := map[string]string{}
	for _, n := range c.Nodes { // all nodes receive the probe and replication passwords
		all[fmt.Sprintf("nodes[%s].address", n.Name)] = n.Address.String()
	}
	for _, check := range c.Service.Checks {
		// The URL of an HTTP check is sensitive if the check logs in with the client certificate,
		// or shows a value from the response in the status. That value could be a credential that
		// only this host can read.
		if check.TLS.Cert != "" || check.JSON != "" {
			entry := serviceCheckList + "[" + check.Name + "]"
			all[entry+".http"], all[entry+".host"] = check.HTTP, check.Host
		}
	}
	values := c.flattenValues()
	for i, e := range c.Endpoints {
		// Without a keys_file, a cloud endpoint sends the credentials of the instance.
		if b, _ := c.endpointKindSpecOf(i); b.secretKey == "" || b.secretKey != "keys_file" && e.fieldValue(b.kind, b.secretKey).IsZero() {
			continue
		}
		for _, x := range values {
			rest, own := strings.CutPrefix(x.path, listEntryPath("endpoints", i, "")+".")
			if own && (x.key.Name() == "url" || slices.Contains(destinationKeys, keyDefinitionPath(rest))) {
				all[fmt.Sprintf("endpoints[%s].%s", e.Name, rest)] = formatValue(x.v)
			}
		}
	}
	return all
}
