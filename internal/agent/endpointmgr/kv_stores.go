package endpointmgr

import (
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/kv/consul"
	"github.com/baton-db/baton/internal/endpoint/kv/etcd"
	"github.com/baton-db/baton/internal/endpoint/kv/zookeeper"
	"github.com/baton-db/baton/internal/endpoint/webhook"
	"github.com/baton-db/baton/internal/platform/httpclient"
)

func newConsulEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	c := o.Consul
	tls, err := pki.Files(c.TLS).ClientTLS()
	if err != nil {
		return nil, err
	}

	return consul.Open(o.Name, consul.Options{URLs: c.URLs, Key: c.Key, Token: o.secret.Reveal(),
		Datacenter: c.Datacenter, Client: httpclient.Client{TLS: tls}, Cluster: o.config.Cluster}), nil
}

func newEtcdEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	e := o.Etcd
	tls, err := pki.Files(e.TLS).ClientTLS()
	if err != nil {
		return nil, err
	}

	return etcd.Open(o.Name, etcd.Options{URLs: e.Endpoints, Key: e.Key, User: e.User, Password: o.secret.Reveal(),
		TLS: tls, Cluster: o.config.Cluster, CallTimeout: o.Timeout}), nil
}

func newWebhookEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	w := o.Webhook
	tls, err := pki.Files(w.TLS).ClientTLS()
	if err != nil {
		return nil, err
	}

	all := []webhook.Request{{Method: w.Method, URL: w.URL, Body: w.Body, Expect: w.Expect}}
	for _, r := range w.Then {
		all = append(all, webhook.Request(r))
	}

	return webhook.Open(o.Name, webhook.Options{Requests: all, Headers: w.Headers, Observe: webhook.ObserveOptions(w.Observe),
		Secret: o.secret.Reveal(), Sign: w.Sign, Cluster: o.config.Cluster, Servers: o.dataNodeServers(),
		Client: httpclient.Client{TLS: tls}, Now: o.wall})
}

func newZooKeeperEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	z := o.ZooKeeper
	options := zookeeper.Options{Servers: z.Servers, Node: z.Node, User: z.User, Password: o.secret.Reveal(),
		Cluster: o.config.Cluster}

	if z.Encrypted {
		var err error
		if options.TLS, err = pki.Files(z.TLS).ClientTLS(); err != nil {
			return nil, err
		}
	}

	return zookeeper.Open(o.Name, options), nil
}
