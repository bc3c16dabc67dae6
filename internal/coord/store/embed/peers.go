package embed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"github.com/baton-db/baton/internal/core/cluster"
)

const (
	// peerQueryTimeout is the timeout for requesting the member list from another node.
	peerQueryTimeout = time.Second
	// membersPath is the path at which etcd serves the member list to its peers.
	membersPath = "/members"
	// newNodeHeader is the HTTP response header by which a node reports that it is waiting with an
	// empty data directory. The node sends it instead of the etcd member list. Its value is the
	// cluster name.
	newNodeHeader = "X-Baton-Fresh"
	// maxResponseBytes limits the size of a member list response.
	maxResponseBytes = 1 << 20
)

// peerResponse is another node's response to a request for the member list.
type peerResponse struct {
	state   peerState
	members []etcdMemberListEntry
	err     error // why the peer is unreachable; nil in other states
}

type peerState int

const (
	peerUnreachable       peerState = iota // the peer sent no response, or an invalid one
	peerAwaitingBootstrap                  // the peer is waiting with an empty data directory
	peerRunning                            // the peer's etcd member runs and returned the member list
)

// etcdMemberListEntry is an entry of the member list that etcd serves to its peers.
type etcdMemberListEntry struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	Learner    bool     `json:"isLearner"`
	Name       string   `json:"name"`       // member name; empty if the member has never started
	ClientURLs []string `json:"clientURLs"` // empty if the member has never been ready
}

// peerClient queries the peer listeners of other members over mutual TLS.
type peerClient struct {
	opts        Options
	http        *http.Client
	certLoadErr error // set if the certificates cannot be loaded
}

func newPeerClient(o Options) *peerClient {
	c := &peerClient{opts: o}
	t, err := transport.NewTransport(o.tlsInfo(), peerQueryTimeout)
	if err != nil {
		c.certLoadErr = fmt.Errorf("read the TLS certificates of the store member: %w", err)
		return c
	}
	c.http = &http.Client{Transport: t}
	return c
}

func (c *peerClient) closeIdleConnections() {
	if c.http != nil {
		c.http.CloseIdleConnections()
	}
}

// queryMembers requests the member list from the node at url.
func (c *peerClient) queryMembers(ctx context.Context, url string) peerResponse {
	a, err := c.get(ctx, url+membersPath)
	if err != nil {
		return peerResponse{state: peerUnreachable, err: err}
	}
	return a
}

func (c *peerClient) get(ctx context.Context, url string) (peerResponse, error) {
	if c.certLoadErr != nil {
		return peerResponse{}, c.certLoadErr
	}
	ctx, cancel := context.WithTimeout(ctx, peerQueryTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return peerResponse{}, err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return peerResponse{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return peerResponse{}, err
	}
	if cluster := resp.Header.Get(newNodeHeader); cluster != "" {
		if cluster != c.opts.Cluster {
			return peerResponse{}, fmt.Errorf("the node belongs to the cluster %q", cluster)
		}
		return peerResponse{state: peerAwaitingBootstrap}, nil
	}

	if resp.StatusCode != http.StatusOK {
		return peerResponse{}, fmt.Errorf("unexpected HTTP status %s", resp.Status)
	}
	a := peerResponse{state: peerRunning}
	if err := json.Unmarshal(body, &a.members); err != nil {
		return peerResponse{}, fmt.Errorf("invalid member list: %w", err)
	}
	if len(a.members) == 0 {
		return peerResponse{}, errors.New("the member has just started and has no member list yet")
	}
	return a, nil
}

// isMissingFromPeerMemberList reports whether the member list of any other node omits this member.
func (m *Member) isMissingFromPeerMemberList() bool {
	self := uint64(m.etcd.Server.MemberID())
	for _, a := range m.queryAllPeers(context.Background()) {
		if a.state == peerRunning && !slices.ContainsFunc(a.members, func(e etcdMemberListEntry) bool { return e.ID == self }) {
			return true
		}
	}
	return false
}

// queryAllPeers requests the member list from all other nodes concurrently.
func (m *Member) queryAllPeers(ctx context.Context) map[cluster.NodeName]peerResponse {
	all := map[cluster.NodeName]peerResponse{}
	var mu sync.Mutex
	var queries sync.WaitGroup
	for _, p := range m.opts.nodeNames() {
		if p == m.opts.Self {
			continue
		}
		queries.Go(func() {
			a := m.peerClient.queryMembers(ctx, m.opts.peerURL(p))
			mu.Lock()
			defer mu.Unlock()
			all[p] = a
		})
	}

	queries.Wait()
	return all
}
