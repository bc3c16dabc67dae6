package config

// EtcdKey configures an etcd key in which Baton publishes the current primary. The key is in the
// user's own etcd cluster.
type EtcdKey struct {
	Endpoints    []string `key:"endpoints"`
	Key          string   `key:"key"`
	User         string   `key:"user"`
	PasswordFile string   `key:"password_file"`
	TLS          TLS      `key:"tls"`
}

func etcdEndpointKeys() []Key {
	return append([]Key{
		newKey("endpoints[].etcd.endpoints", StringList).sameOnAllNodes().withExample("[https://10.0.0.1:2379]").
			asRequiredWithHint("specify the etcd client URLs, such as [https://10.0.0.1:2379]").withValidator(urlValidator("an etcd server", "https://10.0.0.1:2379")).
			withDoc("The client URLs of your own etcd cluster, in which Baton publishes the primary. The value is JSON: `{\"cluster\": …, \"epoch\": …, \"node\": …, \"address\": …, \"port\": …}`. Baton writes the value in one transaction that never overwrites a newer epoch."),
		newKey("endpoints[].etcd.key", Text).sameOnAllNodes().withExample("/services/shop/primary").
			asRequiredWithHint("specify the key, such as /services/shop/primary").
			withDoc("The etcd key."),
		newKey("endpoints[].etcd.user", Text).sameOnAllNodes().withExample("baton").withDoc("The user name for etcd authentication. If empty, Baton does not authenticate."),
		newKey("endpoints[].etcd.password_file", File).sameOnAllNodes().withDoc("The file that contains the user's password."),
	}, tlsKeys("endpoints[].etcd")...)
}

// tlsKeys returns the keys that configure TLS connections to an external server.
func tlsKeys(block string) []Key {
	return []Key{
		newKey(block+".tls.ca", File).withDoc("The certificate of the CA that signed the server's certificates."),
		newKey(block+".tls.cert", File).withDoc("The client certificate to present to the server."),
		newKey(block+".tls.key", File).withDoc("The private key of the client certificate."),
	}
}

func (l *loader) validateEtcdEndpoint(block string, endpoint Endpoint) {
	e := endpoint.Etcd
	l.validateLogin(block, e.User, e.PasswordFile)
}
