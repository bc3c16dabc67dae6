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

// A node in a ZooKeeper, which applications read.

const (
	zookeeperJar  = "/usr/share/java/zookeeper.jar"
	zookeeperNode = "/services/shop/primary"
	zookeeperPort = 2181
)

type zooKeeper struct{ *Endpoints }

func (z zooKeeper) endpoint() Endpoint {
	r := Endpoint{
		Name: "zookeeper", Help: "a node in a ZooKeeper, which applications read",
		needs: []need{{file: "java", pack: "default-jre-headless"}, {file: zookeeperJar, pack: "libzookeeper-java"}},
		entry: func() section {
			return section{"zookeeper": section{"servers": []string{z.at()}, "node": zookeeperNode}}
		},
		leads: func(ctx context.Context) (node string, err error) {
			err = z.do("cl", func(e *zookeeper.Endpoint) error {
				text, _, err := e.Read(ctx)
				if err != nil {
					return err
				}
				node, err = z.nodeIn(text)
				return err
			})
			return node, err
		},
		meddle: func(ctx context.Context, to string) error {
			return z.do("cl", func(e *zookeeper.Endpoint) error {
				_, version, err := e.Read(ctx)
				if err != nil {
					return err
				}
				done, err := e.Swap(ctx, z.valueFor(to), version)
				if err == nil && !done {
					err = errors.New("somebody else was faster")
				}
				return err
			})
		},
	}

	r.daemons = func() []daemon {
		conf := z.path(servicesName, "zoo.cfg")
		return []daemon{{
			name: "zookeeper", host: servicesName,
			args: []string{r.program("java"), "-Xmx64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", zookeeperJar,
				"org.apache.zookeeper.server.quorum.QuorumPeerMain", conf},
			files: map[string]string{conf: fmt.Sprintf(
				"tickTime=500\ndataDir=%s\nclientPort=%d\nclientPortAddress=%s\nadmin.enableServer=false\n",
				z.path(servicesName, "zookeeper"), zookeeperPort, z.address(servicesName))},
			ready: func(ctx context.Context) error {
				return z.do(servicesName, func(e *zookeeper.Endpoint) error {
					_, _, err := e.Read(ctx)
					return err
				})
			},
		}}
	}

	return r
}

func (z zooKeeper) at() string { return fmt.Sprintf("%s:%d", z.address(servicesName), zookeeperPort) }

// do does something as a client of it on a host.
func (z zooKeeper) do(host string, do func(*zookeeper.Endpoint) error) error {
	return z.net.Do(host, func() error {
		return do(zookeeper.Open("lab", zookeeper.Options{Servers: []string{z.at()},
			Node: zookeeperNode, Cluster: clusterName}))
	})
}

// nodeIn is the node that the value of a config store names, if what else it says of
// that node is true.
func (l *Layout) nodeIn(text []byte) (string, error) {
	var v endpoint.Value
	if err := json.Unmarshal(text, &v); err != nil {
		return "", fmt.Errorf("read %q: %w", text, err)
	}
	node, err := l.nodeAt(v.Address)
	if err == nil && (string(v.Node) != node || v.Port != Port || v.Cluster != clusterName) {
		err = fmt.Errorf("%s has that address, and it says %s", node, text)
	}
	return node, err
}

// valueFor is one that leads to a node, of no term.
func (l *Layout) valueFor(node string) []byte {
	b, err := json.Marshal(endpoint.Value{Cluster: clusterName, Node: cluster.NodeName(node),
		Address: l.host(node).IPv4(), Port: Port})
	if err != nil {
		panic(err)
	}
	return b
}
