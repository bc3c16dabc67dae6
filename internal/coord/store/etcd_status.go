package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Status describes the health of the store and its members.
type Status struct {
	Leader  string   // name of the leader; empty if there is none
	Members []Member // sorted by name
	Alarms  []Alarm
}

// HealthyVoters returns the number of voting members that respond.
func (s Status) HealthyVoters() int {
	n := 0
	for _, m := range s.Members {
		if m.Err == nil && !m.Learner {
			n++
		}
	}
	return n
}

// Member is one member of the store.
type Member struct {
	ID       uint64
	Name     string // member name; empty if the member has never started
	PeerURLs []string
	Learner  bool  // true if the member receives the Raft log but does not vote
	DBBytes  int64 // size of the database file; 0 if unknown
	Quota    int64 // size limit of the database file; 0 if unknown
	Err      error // set if the member does not respond

	clientURLs    []string
	reportsErrors bool // the member reports an alarm or another error
}

// Alarm is an etcd alarm. The store rejects writes until an operator clears it.
type Alarm struct {
	Member string // member name, or the member ID if it has no name
	Kind   string // alarm type: NOSPACE or CORRUPT
}

// Status queries the health of all members. A member that does not respond by the deadline of ctx
// has Err set. Status returns an error only if the store cannot be queried at all.
func (e *Etcd) Status(ctx context.Context) (Status, error) {
	var list *clientv3.MemberListResponse
	err := e.callWithRetry(ctx, statusCall, func(ctx context.Context, c *clientv3.Client) (err error) {
		// The read is not linearizable, because the status is needed most when there is no quorum.
		list, err = c.MemberList(ctx, clientv3.WithSerializable())
		return err
	})
	if err != nil {
		return Status{}, fmt.Errorf("list the members of the store: %w", err)
	}
	var s Status
	for _, m := range list.Members {
		s.Members = append(s.Members, Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs,
			Learner: m.IsLearner, clientURLs: m.ClientURLs})
	}
	slices.SortFunc(s.Members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	leader := e.queryMembers(ctx, s.Members, list.Header.MemberId)
	s.Leader = s.memberName(leader)
	if leader == 0 {
		return s, nil // reading alarms requires a quorum
	}
	if !slices.ContainsFunc(s.Members, func(m Member) bool { return m.reportsErrors }) {
		return s, nil // no member reports an error; listing alarms costs a Raft entry and an fsync on each
	}
	s.Alarms, err = e.listAlarms(ctx, s)
	return s, err
}

func (s Status) memberName(id uint64) string {
	for _, m := range s.Members {
		if m.ID == id && m.Name != "" {
			return m.Name
		}
	}
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%x", id)
}

// queryMembers queries the status of all members concurrently and returns the ID of the leader.
func (e *Etcd) queryMembers(ctx context.Context, members []Member, self uint64) (leader uint64) {
	var mu sync.Mutex
	var all sync.WaitGroup
	for i := range members {
		all.Go(func() {
			m := &members[i]
			var resp *clientv3.StatusResponse
			switch {
			case !e.isEmbedded:
				resp, m.Err = e.queryExternalMember(ctx, *m)
			case m.ID == self:
				resp, m.Err = e.endpoints[0].client.Status(ctx, "")
			case e.probeMember == nil:
				m.Err = errors.New("no probe is configured for remote members")
			default:
				m.Err = e.probeMember(ctx, *m)
			}

			if resp == nil || m.Err != nil {
				return
			}
			m.DBBytes, m.Quota = resp.DbSize, resp.DbSizeQuota
			m.reportsErrors = len(resp.Errors) > 0
			mu.Lock()
			defer mu.Unlock()
			leader = cmp.Or(leader, resp.Leader)
		})
	}

	all.Wait()
	return leader
}

// queryExternalMember queries the status of a member of an external etcd through the matching
// configured endpoint.
func (e *Etcd) queryExternalMember(ctx context.Context, m Member) (*clientv3.StatusResponse, error) {
	if m.Name == "" {
		return nil, errors.New("the member was added but never started")
	}
	for _, end := range e.endpoints {
		if slices.Contains(m.clientURLs, end.url) {
			if err := end.auth.ensureToken(ctx, end.client); err != nil {
				return nil, err
			}
			// Reuse the open connection. Client.Status would open a new one, with a handshake, for
			// each request.
			open := clientv3.RetryMaintenanceClient(end.client, end.client.ActiveConnection())
			resp, err := clientv3.NewMaintenanceFromMaintenanceClient(open, end.client).Status(ctx, end.url)
			if errors.Is(err, rpctypes.ErrPermissionDenied) {
				return nil, nil // only administrators may read the status, but the member responded
			}
			return resp, end.auth.checkTokenError(err)
		}
	}
	return nil, fmt.Errorf("%w: %q", ErrNotAnEndpoint, m.clientURLs)
}

// ErrNotAnEndpoint is set in Member.Err if a member of an external etcd cannot be queried because
// it is not among the configured endpoints.
var ErrNotAnEndpoint = errors.New("none of the member's client URLs is a configured endpoint")

func (e *Etcd) listAlarms(ctx context.Context, s Status) ([]Alarm, error) {
	var resp *clientv3.AlarmResponse
	err := e.callWithRetry(ctx, statusCall, func(ctx context.Context, c *clientv3.Client) (err error) {
		resp, err = c.AlarmList(ctx)
		return err
	})
	if errors.Is(err, ErrNoQuorum) || errors.Is(err, rpctypes.ErrPermissionDenied) {
		return nil, nil // listing alarms needs a quorum; Status.Members shows if the quorum is lost
	}
	if err != nil {
		return nil, fmt.Errorf("list the alarms of the store: %w", err)
	}
	var alarms []Alarm
	for _, a := range resp.Alarms {
		if a.Alarm != pb.AlarmType_NONE {
			alarms = append(alarms, Alarm{Member: s.memberName(a.MemberID), Kind: a.Alarm.String()})
		}
	}
	return alarms, nil
}

// MoveLeader transfers the leadership to the named member and returns when the transfer is
// complete. It does nothing if that member is already the leader.
func (e *Etcd) MoveLeader(ctx context.Context, to string) error {
	s, err := e.Status(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == to && !m.Learner })
	if i < 0 {
		return fmt.Errorf("transfer store leadership to %s: no voting member has this name", to)
	}
	if s.Leader == to {
		return nil
	}
	from := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == s.Leader })
	if from < 0 {
		return fmt.Errorf("transfer store leadership to %s: %w: there is no leader", to, ErrNoQuorum)
	}
	for _, end := range e.endpoints {
		if e.isEmbedded || slices.Contains(s.Members[from].clientURLs, end.url) {
			if _, err := end.client.MoveLeader(ctx, s.Members[i].ID); err != nil {
				return fmt.Errorf("transfer store leadership to %s from %s: %w", to, s.Leader, err)
			}
			return nil
		}
	}
	return fmt.Errorf("transfer store leadership to %s: the current leader %s is not a configured endpoint", to, s.Leader)
}
