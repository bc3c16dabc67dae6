package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/kv/zookeeper"
)

// Settings of the ZooKeeper server and of the znode from which applications read the primary.

const (
	zookeeperJar  = "/usr/share/java/zookeeper.jar"
	zookeeperNode = "/services/shop/primary"
	zookeeperPort = 2181
)

type zooKeeperEndpoint struct{ *Endpoints }

func (z zooKeeperEndpoint) endpoint() Endpoint {
	r := Endpoint{
		Name: "zookeeper", Help: "a ZooKeeper znode from which applications read the primary",
		supportsService: true,
		requirements:    []requirement{{file: "java", debianPackage: "default-jre-headless"}, {file: zookeeperJar, debianPackage: "libzookeeper-java"}},
		configEntry: func() configSection {
			return configSection{"zookeeper": configSection{"servers": []string{z.serverAddress()}, "node": zookeeperNode}}
		},
		clientTarget: func(ctx context.Context) (node string, err error) {
			err = z.withClient("cl", func(e *zookeeper.Endpoint) error {
				text, _, err := e.Read(ctx)
				if err != nil {
					return err
				}
				node, err = z.nodeFromValue(text)
				return err
			})
			return node, err
		},
		redirect: func(ctx context.Context, to string) error {
			return z.withClient("cl", func(e *zookeeper.Endpoint) error {
				_, version, err := e.Read(ctx)
				if err != nil {
					return err
				}
				done, err := e.CompareAndSwap(ctx, z.endpointValueFor(to), version)
				if err == nil && !done {
					err = errors.New("another client changed the znode concurrently")
				}
				return err
			})
		},
	}

	r.daemons = func() []daemon {
		conf := z.path(servicesHost, "zoo.cfg")
		return []daemon{{
			name: "zookeeper", host: servicesHost,
			args: []string{r.programPath("java"), "-Xmx64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", zookeeperJar,
				"org.apache.zookeeper.server.quorum.QuorumPeerMain", conf},
			files: map[string]string{conf: fmt.Sprintf(
				"tickTime=500\ndataDir=%s\nclientPort=%d\nclientPortAddress=%s\nadmin.enableServer=false\n",
				z.path(servicesHost, "zookeeper"), zookeeperPort, z.address(servicesHost))},
			ready: func(ctx context.Context) error {
				return z.withClient(servicesHost, func(e *zookeeper.Endpoint) error {
					_, _, err := e.Read(ctx)
					return err
				})
			},
		}}
	}

	return r
}

func (z zooKeeperEndpoint) serverAddress() string {
	return fmt.Sprintf("%s:%d", z.address(servicesHost), zookeeperPort)
}

// withClient calls do with a ZooKeeper client that runs on the given host.
func (z zooKeeperEndpoint) withClient(host string, do func(*zookeeper.Endpoint) error) error {
	return z.net.RunOnHost(host, func() error {
		return do(zookeeper.Open("lab", zookeeper.Options{Servers: []string{z.serverAddress()},
			Node: zookeeperNode, Cluster: z.ClusterName()}))
	})
}

// nodeFromValue parses a value from a configuration store and returns the node with that address.
// It returns an error if the other fields of the value do not match that node.
func (l *Layout) nodeFromValue(text []byte) (string, error) {
	var v endpoint.TargetDocument
	if err := json.Unmarshal(text, &v); err != nil {
		return "", fmt.Errorf("parse %q: %w", text, err)
	}
	node, err := l.nodeByAddress(v.Address)
	if err == nil && (string(v.Node) != node || int(v.Port) != l.publishedPort() || v.Cluster != l.ClusterName()) {
		err = fmt.Errorf("the address belongs to %s, but the value is %s", node, text)
	}
	return node, err
}

// endpointValueFor returns a configuration store value that points to the node and has no epoch.
func (l *Layout) endpointValueFor(node string) []byte {
	b, err := json.Marshal(endpoint.TargetDocument{Cluster: l.ClusterName(), Node: cluster.NodeName(node),
		Address: l.host(node).IPv4(), Port: l.publishedPort()})
	if err != nil {
		panic(err)
	}
	return b
}
