package config

import (
	"path"
	"strings"
)

// ZooKeeperNode configures a ZooKeeper znode that publishes the primary.
type ZooKeeperNode struct {
	Servers      []string `key:"servers"`
	Node         string   `key:"node"`
	User         string   `key:"user"`
	PasswordFile string   `key:"password_file"`
	Encrypted    bool     `key:"encrypted"`
	TLS          TLS      `key:"tls"`
}

func zooKeeperKeys() []Key {
	return append([]Key{
		newKey("endpoints[].zookeeper.servers", StringList).sameOnAllNodes().withExample("[10.0.0.1:2181, 10.0.0.2:2181]").
			asRequiredWithHint("specify the ZooKeeper servers, such as [10.0.0.1:2181]").withFormat(isHostPort, "is not a valid ZooKeeper server address", "use a value such as 10.0.0.1:2181").
			withDoc("The ZooKeeper servers with their client ports, tried in order. Baton publishes the primary in a znode, with the same value as for etcd. The write is conditional on the version that was read, and never overwrites a newer epoch."),
		newKey("endpoints[].zookeeper.node", Text).sameOnAllNodes().withExample("/services/shop/primary").
			asRequiredWithHint("specify the path, such as /services/shop/primary").withFormat(isZnodePath, "is not a valid znode path", "").
			withDoc("The path of the znode. If it does not exist, it is created together with its parents."),
		newKey("endpoints[].zookeeper.user", Text).sameOnAllNodes().withExample("baton").
			withDoc("The user name for digest authentication. If empty, Baton does not authenticate. If set, a newly created znode belongs to this user and is world-readable."),
		newKey("endpoints[].zookeeper.password_file", File).sameOnAllNodes().withDoc("The file that contains the user's password."),
		newKey("endpoints[].zookeeper.encrypted", Boolean).withDefault("false").sameOnAllNodes().
			withDoc("Connect to the ZooKeeper servers over TLS."),
	}, tlsKeys("endpoints[].zookeeper")...)
}

func isZnodePath(text string) bool {
	return strings.HasPrefix(text, "/") && path.Clean(text) == text && text != "/"
}

func (l *loader) validateZooKeeper(block string, endpoint Endpoint) {
	e := endpoint.ZooKeeper
	l.validateLogin(block, e.User, e.PasswordFile)
	if e.TLS != (TLS{}) && !e.Encrypted {
		l.reportError(block+".tls", "encryption is not enabled", "add encrypted: true, or remove tls")
	}
}
