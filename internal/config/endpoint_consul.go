package config

import "strings"

// ConsulKey configures a Consul KV key that publishes the primary.
type ConsulKey struct {
	URLs       []string `key:"urls"`
	Key        string   `key:"key"`
	TokenFile  string   `key:"token_file"`
	Datacenter string   `key:"datacenter"`
	TLS        TLS      `key:"tls"`
}

func consulKeys() []Key {
	return append([]Key{
		newKey("endpoints[].consul.urls", StringList).sameOnAllNodes().withExample("[http://127.0.0.1:8500]").
			asRequiredWithHint("specify the URLs of Consul's HTTP API, such as [http://127.0.0.1:8500]").withValidator(urlValidator("a Consul agent", "http://127.0.0.1:8500")).
			withDoc("The URLs of Consul's HTTP API, tried in order. Baton publishes the primary in a Consul key, with the same value as for etcd. Baton writes with check-and-set and never overwrites a newer epoch."),
		newKey("endpoints[].consul.key", Text).sameOnAllNodes().withExample("services/shop/primary").
			asRequiredWithHint("specify the key, such as services/shop/primary").withValidator(validateConsulKey).
			withDoc("The Consul key, without a leading slash."),
		newKey("endpoints[].consul.token_file", File).sameOnAllNodes().
			withDoc("The file that contains the ACL token, which needs key:read and key:write for that key. If empty, no token is sent."),
		newKey("endpoints[].consul.datacenter", Text).sameOnAllNodes().withExample("dc1").
			withDoc("The datacenter of the key. If empty, Baton uses the datacenter of the Consul server that receives the request."),
	}, tlsKeys("endpoints[].consul")...)
}

func validateConsulKey(key string) (problem, remedy string) {
	if strings.HasPrefix(key, "/") {
		return "Consul keys must not start with a slash", "use " + strings.TrimLeft(key, "/")
	}
	return "", ""
}
