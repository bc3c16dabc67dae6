package cloud_test

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/cloud"
	"github.com/baton-db/baton/internal/endpoint/cloud/cloudtest"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

// addressKind describes one kind of cloud address and its fake API.
type addressKind struct {
	start func(*testing.T, *addressState) *cloudtest.Server
	open  func(at, secret string) cloud.Address
	// db1 and db2 are the configured IDs. foreign is an ID that is not configured.
	db1, db2, foreign string
	parts             int
	moveAction        string // the action whose permission a move needs
	errorResponse     func(code string) cloudtest.Response
	deniedCode        string // the error code for a missing permission
	throttledCode     string
}

const pollInterval = time.Millisecond

func ec2ErrorWithCode(code string) cloudtest.Response { return ec2Error(400, code, "as documented") }

func addressKinds() map[string]addressKind {
	aws := func(at, secret string) cloud.AWS {
		return cloud.AWS{APIClient: addressAPIClient(at, secret), Region: "eu-central-1"}
	}
	ali := func(at, secret string) cloud.Aliyun {
		return cloud.Aliyun{APIClient: addressAPIClient(at, secret), Region: "cn-hangzhou"}
	}
	onAWS := addressKind{start: startFakeEC2, db1: db1Instance, db2: db2Instance, foreign: foreignInstance, parts: 1, errorResponse: ec2ErrorWithCode,
		deniedCode: "UnauthorizedOperation", throttledCode: "RequestLimitExceeded"}
	eip, second, route := onAWS, onAWS, onAWS
	eip.moveAction = "ec2:AssociateAddress"
	eip.open = func(at, secret string) cloud.Address {
		return &cloud.ElasticIP{AWS: aws(at, secret), AllocationID: allocationID}
	}
	second.db1, second.db2, second.foreign, second.moveAction = db1ENI, db2ENI, foreignENI, "ec2:AssignPrivateIpAddresses"
	second.open = func(at, secret string) cloud.Address {
		return &cloud.SecondaryIP{AWS: aws(at, secret), Address: netip.MustParseAddr(privateIP), Nodes: []string{db1ENI, db2ENI}}
	}
	route.db1, route.db2, route.foreign, route.parts, route.moveAction = db1ENI, db2ENI, foreignENI, 2, "ec2:ReplaceRoute"
	route.open = func(at, secret string) cloud.Address {
		return &cloud.Route{AWS: aws(at, secret), Destination: netip.MustParsePrefix(routeDestination), Tables: routeTableIDs}
	}
	onAliyun := addressKind{start: startFakeAliyun, db1: db1Instance, db2: db2Instance, foreign: foreignInstance, parts: 1,
		deniedCode: "Forbidden.RAM", throttledCode: "Throttling.User",
		errorResponse: func(code string) cloudtest.Response { return aliyunError(400, code, "as documented") }}
	elastic, havip := onAliyun, onAliyun
	elastic.moveAction = "vpc:UnassociateEipAddress"
	elastic.open = func(at, secret string) cloud.Address {
		return &cloud.AliyunEIP{Aliyun: ali(at, secret), AllocationID: "eip-1", PollInterval: pollInterval}
	}
	havip.moveAction = "vpc:AssociateHaVip"
	havip.open = func(at, secret string) cloud.Address {
		return &cloud.AliyunHAVIP{Aliyun: ali(at, secret), ID: "havip-1", PollInterval: pollInterval}
	}
	return map[string]addressKind{"aws_eip": eip, "aws_secondary_ip": second, "aws_route": route,
		"aliyun_eip": elastic, "aliyun_havip": havip}
}

// addressFixture is a fake cloud API that has one address.
type addressFixture struct {
	addressKind
	*cloudtest.Server
	state *addressState
}

func newAddressFixture(t *testing.T, k addressKind) *addressFixture {
	s := &addressFixture{addressKind: k, state: &addressState{}}
	if k.parts > 1 {
		s.state.attachedTo = make([]string, k.parts)
	}
	s.Server = k.start(t, s.state)
	return s
}

func (s *addressFixture) endpoint() *cloud.AddressEndpoint { return s.openWithSecret(cloudtest.Secret) }

func (s *addressFixture) openWithSecret(secret string) *cloud.AddressEndpoint {
	return cloud.OpenAddressEndpoint("address", s.open(s.URL, secret), map[cluster.NodeName]string{"db1": s.db1, "db2": s.db2})
}

// attachTo attaches the parts of the address to the given IDs.
func (s *addressFixture) attachTo(at ...string) {
	s.WithLock(func() {
		if s.parts == 1 {
			s.state.attachedTo = at
			return
		}
		for i := range s.state.attachedTo {
			s.state.attachedTo[i] = at[min(i, len(at)-1)]
		}
	})
}

func targetOf(node cluster.NodeName, epoch cluster.Epoch) endpoint.Target {
	return endpoint.Target{Epoch: epoch, Node: node}
}

func forEachAddressKind(t *testing.T, do func(t *testing.T, s *addressFixture)) {
	for name, k := range addressKinds() {
		t.Run(name, func(t *testing.T) { do(t, newAddressFixture(t, k)) })
	}
}

func TestAddress_PassesEndpointConformanceSuite(t *testing.T) {
	for name, k := range addressKinds() {
		t.Run(name, func(t *testing.T) {
			endpointtest.Run(t, func(t *testing.T) endpointtest.Subject {
				s := newAddressFixture(t, k)
				return endpointtest.Subject{
					Endpoint: s.endpoint(), NewInstance: func() endpoint.Endpoint { return s.endpoint() },
					FirstTarget: targetOf("db1", 0), SecondTarget: targetOf("db2", 0),
					ChangeExternally: func(context.Context) error { s.attachTo(s.db2); return nil },
					StopResponding:   s.StopResponding,
				}
			})
		})
	}
}

// mustMoveTo moves the address to a node and checks that Observe returns that node.
func mustMoveTo(t *testing.T, e *cloud.AddressEndpoint, node cluster.NodeName) {
	t.Helper()
	if err := e.Set(t.Context(), targetOf(node, 7)); err != nil {
		t.Fatal(err)
	}
	if got, err := e.Observe(t.Context()); err != nil || got.Node != node {
		t.Errorf("Observe() = %s, %v", got, err)
	}
}

func TestAddress_NoChangeWhenAlreadyAttached(t *testing.T) {
	forEachAddressKind(t, func(t *testing.T, s *addressFixture) {
		s.attachTo(s.db1)
		if err := s.endpoint().Set(t.Context(), targetOf("db1", 7)); err != nil || s.state.changes != 0 {
			t.Errorf("%d changes, %v", s.state.changes, err)
		}
	})
}

func TestAddress_AttachesUnattachedAddress(t *testing.T) {
	forEachAddressKind(t, func(t *testing.T, s *addressFixture) {
		if s.parts > 1 {
			s.attachTo("")
		}
		e := s.endpoint()
		got, err := e.Observe(t.Context())
		if name, second := s.open("", "").(*cloud.SecondaryIP); second {
			if !errors.Is(err, endpoint.ErrUnmanagedTarget) ||
				!strings.Contains(err.Error(), name.Address.String()+" is assigned to eni-0elsewhere in vpc-1, which does not belong to any node") {
				t.Errorf("Observe() = %s, %v", got, err)
			}
		} else if err != nil || got.Node != "" {
			t.Errorf("Observe() = %s, %v", got, err)
		}
		mustMoveTo(t, e, "db2")
	})
}

func TestAddress_TakenOverFromInstanceOutsideCluster(t *testing.T) {
	forEachAddressKind(t, func(t *testing.T, s *addressFixture) {
		s.attachTo(s.foreign)
		e := s.endpoint()
		if got, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) ||
			!strings.Contains(err.Error(), s.foreign) {
			t.Errorf("Observe() = %s, %v", got, err)
		}
		mustMoveTo(t, e, "db1")
	})
}

func TestAddress_RejectsNodeWithoutInstanceID(t *testing.T) {
	forEachAddressKind(t, func(t *testing.T, s *addressFixture) {
		s.attachTo(s.db1)
		if err := s.endpoint().Set(t.Context(), targetOf("db3", 7)); err == nil ||
			!strings.Contains(err.Error(), "no instance or interface is configured") {
			t.Errorf("got %v", err)
		}
		if actions := s.TakeActions(); len(actions) != 0 {
			t.Errorf("unexpected API calls: %v", actions)
		}
	})
}

func TestAddress_ExplainsAPIErrors(t *testing.T) {
	forEachAddressKind(t, func(t *testing.T, s *addressFixture) {
		s.attachTo(s.db1)
		// Allow the Describe actions and deny all others.
		s.Override(func(action string) *cloudtest.Response {
			if strings.HasPrefix(action, "Describe") {
				return nil
			}
			a := s.errorResponse(s.deniedCode)
			return &a
		})

		if err := s.endpoint().Set(t.Context(), targetOf("db2", 7)); err == nil ||
			!strings.Contains(err.Error(), "lack the permission "+s.moveAction) {
			t.Errorf("denied: %v", err)
		}
		for code, wantText := range map[string]string{s.throttledCode: "is throttling requests",
			"InternalError": "had an internal error", "InvalidThing.NotFound": "did not find the resource"} {
			a := s.errorResponse(code)
			s.Override(func(string) *cloudtest.Response { return &a })
			_, observeErr := s.endpoint().Observe(t.Context())
			for what, err := range map[string]error{"observe": observeErr, "set": s.endpoint().Set(t.Context(), targetOf("db2", 7))} {
				if err == nil || !strings.Contains(err.Error(), wantText) || errors.Is(err, endpoint.ErrUnmanagedTarget) {
					t.Errorf("%s, %s: %v", code, what, err)
				}
			}
		}

		s.Override(nil)
		if err := s.openWithSecret("wr0ng").Set(t.Context(), targetOf("db2", 7)); err == nil ||
			!strings.Contains(err.Error(), "rejected the credentials") || strings.Contains(err.Error(), "wr0ng") {
			t.Errorf("a wrong secret: %v", err)
		}
		if s.state.changes != 0 {
			t.Errorf("%d changes", s.state.changes)
		}
	})
}

func TestAddress_ErrorNamesMissingResource(t *testing.T) {
	s := newAddressFixture(t, addressKinds()["aws_route"])
	for name, tt := range map[string]struct {
		address cloud.Address
		wantErr string
	}{
		"AWS Elastic IP": {&cloud.ElasticIP{
			AWS: cloud.AWS{APIClient: addressAPIClient(s.URL, cloudtest.Secret), Region: "eu-central-1"}, AllocationID: "eipalloc-9"},
			"'eipalloc-9' does not exist"},
		"a route table": {&cloud.Route{AWS: cloud.AWS{APIClient: addressAPIClient(s.URL, cloudtest.Secret),
			Region: "eu-central-1"}, Destination: netip.MustParsePrefix(routeDestination), Tables: []string{"rtb-1", "rtb-9"}},
			"route table rtb-9 not found"},
		"Alibaba Cloud elastic IP": {&cloud.AliyunEIP{
			Aliyun:       cloud.Aliyun{APIClient: addressAPIClient(startFakeAliyun(t, &addressState{}).URL, cloudtest.Secret), Region: "cn-hangzhou"},
			AllocationID: "eip-9"}, "elastic IP eip-9 not found"},
		"Alibaba Cloud HAVIP": {&cloud.AliyunHAVIP{
			Aliyun: cloud.Aliyun{APIClient: addressAPIClient(startFakeAliyun(t, &addressState{}).URL, cloudtest.Secret), Region: "cn-hangzhou"},
			ID:     "havip-9"}, "HAVIP havip-9 not found"},
		"Tencent Cloud HAVIP": {&cloud.TencentHAVIP{
			Tencent: cloud.Tencent{APIClient: addressAPIClient(startFakeTencent(t, &addressState{}).URL, cloudtest.Secret), Region: "ap-guangzhou"},
			ID:      "havip-9"}, "Tencent Cloud did not find the resource"},
	} {
		if _, err := tt.address.Attachments(t.Context()); err == nil || !strings.Contains(err.Error(), tt.wantErr) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRoute_DetectsAndFixesInconsistentTables(t *testing.T) {
	s := newAddressFixture(t, addressKinds()["aws_route"])
	s.attachTo(db1ENI, "")
	e := s.endpoint()
	if _, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) ||
		!strings.Contains(err.Error(), "the route 10.99.0.1/32 in rtb-1 points to db1, the route 10.99.0.1/32 in rtb-2 points to nowhere") {
		t.Errorf("got %v", err)
	}
	if err := e.Set(t.Context(), targetOf("db1", 7)); err != nil ||
		!slices.Equal(s.state.attachedTo, []string{db1ENI, db1ENI}) || s.state.changes != 1 {
		t.Errorf("the tables point to %v after %d changes, %v", s.state.attachedTo, s.state.changes, err)
	}
	s.WithLock(func() { s.state.blackhole = true })
	if got, err := e.Observe(t.Context()); err == nil || errors.Is(err, endpoint.ErrUnmanagedTarget) ||
		!strings.Contains(err.Error(), "is a black hole") {
		t.Errorf("Observe() = %s, %v", got, err)
	}
}

// A failed update of one route table must not prevent the update of the other.
func TestRoute_UpdatesOtherTablesWhenOneFails(t *testing.T) {
	s := newAddressFixture(t, addressKinds()["aws_route"])
	s.attachTo(db1ENI)
	first := true
	s.Override(func(action string) *cloudtest.Response {
		if action == "ReplaceRoute" && first {
			first = false
			a := s.errorResponse("InternalError")
			return &a
		}
		return nil
	})

	e := s.endpoint()
	if err := e.Set(t.Context(), targetOf("db2", 7)); err == nil ||
		!strings.Contains(err.Error(), "rtb-1: ec2:ReplaceRoute: AWS had an internal error") ||
		strings.Contains(err.Error(), "rtb-2") {
		t.Errorf("got %v", err)
	}

	if err := e.Set(t.Context(), targetOf("db2", 7)); err != nil || !slices.Equal(s.state.attachedTo, []string{db2ENI, db2ENI}) {
		t.Errorf("the tables point to %v, %v", s.state.attachedTo, err)
	}
}

func TestAliyun_WaitsForPendingOperation(t *testing.T) {
	for _, name := range []string{"aliyun_eip", "aliyun_havip"} {
		t.Run(name, func(t *testing.T) {
			s := newAddressFixture(t, addressKinds()[name])
			s.attachTo(db1Instance)
			s.WithLock(func() { s.state.startOperation("Unassociating", func() { s.state.attachedTo = nil }) })
			e := s.endpoint()
			if got, err := e.Observe(t.Context()); err == nil || errors.Is(err, endpoint.ErrUnmanagedTarget) ||
				!strings.Contains(err.Error(), "is Unassociating") {
				t.Errorf("Observe() = %s, %v", got, err)
			}
			mustMoveTo(t, e, "db2")
		})
	}
}

func TestAliyunHAVIP_AssociatedOnlyWithPrimary(t *testing.T) {
	for name, at := range map[string][]string{"both nodes": {db1Instance, db2Instance}, "a foreign instance and the old primary": {foreignInstance, db1Instance}} {
		t.Run(name, func(t *testing.T) {
			s := newAddressFixture(t, addressKinds()["aliyun_havip"])
			s.attachTo(at...)
			e := s.endpoint()
			if _, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) ||
				!strings.Contains(err.Error(), "any of them can announce it and receive the traffic") {
				t.Errorf("got %v", err)
			}
			if err := e.Set(t.Context(), targetOf("db2", 7)); err != nil || !slices.Equal(s.state.attachedTo, []string{db2Instance}) {
				t.Errorf("the HAVIP is associated with %v, %v", s.state.attachedTo, err)
			}
		})
	}
}

func TestAliyunHAVIP_ReportsAddressThatNoHostAnnounces(t *testing.T) {
	s := newAddressFixture(t, addressKinds()["aliyun_havip"])
	s.attachTo(db1Instance)
	e := s.endpoint()
	mustMoveTo(t, e, "db2")
	if got := e.StatusText(); got != "" {
		t.Errorf("unexpected note while the HAVIP is announced: %q", got)
	}
	s.WithLock(func() { s.state.unannounced = true })
	mustMoveTo(t, e, "db2")
	if got := e.StatusText(); !strings.Contains(got, privateIP+": no host announces it yet") || !strings.Contains(got, db2Instance) {
		t.Errorf("note for an unannounced HAVIP: %q", got)
	}
}

func TestElasticIP_DoesNotReplaceHostsOwnElasticIP(t *testing.T) {
	s := newAddressFixture(t, addressKinds()["aws_eip"])
	s.attachTo(db1Instance)
	s.WithLock(func() { s.state.hostEIPAddress = "10.77.0.12" })
	eip := s.open(s.URL, cloudtest.Secret).(*cloud.ElasticIP)
	eip.PrivateAddresses = map[string]string{db2Instance: "10.77.0.22"}
	mustMoveTo(t, cloud.OpenAddressEndpoint("address", eip, map[cluster.NodeName]string{"db1": db1Instance, "db2": db2Instance}), "db2")
	s.WithLock(func() {
		if s.state.hostEIPAddress == "" {
			t.Error("the host lost its own Elastic IP")
		}
	})
}

func TestAliyunEIP_InterfaceRequiresPrivateAddress(t *testing.T) {
	s := newAddressFixture(t, addressKinds()["aliyun_eip"])
	s.attachTo(db1ENI)
	eip := s.open(s.URL, cloudtest.Secret).(*cloud.AliyunEIP)
	e := cloud.OpenAddressEndpoint("address", eip, map[cluster.NodeName]string{"db1": db1ENI, "db2": db2ENI})
	if err := e.Set(t.Context(), targetOf("db2", 7)); err == nil ||
		!strings.Contains(err.Error(), "write it as eni-0db2/10.") || s.state.changes != 0 {
		t.Errorf("without an address, after %d changes: %v", s.state.changes, err)
	}
	eip.PrivateAddresses = map[string]string{db2ENI: "10.77.0.22"}
	mustMoveTo(t, e, "db2")
}

// announcedHAVIP combines a Tencent HAVIP with a simulated VIP: the target node announces the
// address, as package vip does.
type announcedHAVIP struct {
	*cloud.AddressEndpoint
	s *addressFixture
}

func (o announcedHAVIP) Set(ctx context.Context, target endpoint.Target) error {
	if ctx.Err() == nil && target.Epoch != 6 { // the conformance suite's old epoch no longer announces
		o.s.WithLock(func() {
			id := map[cluster.NodeName]string{"db1": db1Instance, "db2": db2Instance}[target.Node]
			o.s.state.pollsLeft, o.s.state.pendingOp = 2, func() {
				if !o.s.state.checkAssociation || slices.Contains(o.s.state.associated, id) {
					o.s.state.attachedTo = []string{id}
				}
			}
		})
	}
	return o.AddressEndpoint.Set(ctx, target)
}

func newTencentFixture(t *testing.T) *addressFixture {
	return newAddressFixture(t, addressKind{start: startFakeTencent, db1: db1Instance, db2: db2Instance, foreign: foreignInstance, parts: 1,
		open: func(at, secret string) cloud.Address {
			return &cloud.TencentHAVIP{Tencent: cloud.Tencent{APIClient: addressAPIClient(at, secret), Region: "ap-guangzhou"},
				ID: "havip-1", PollInterval: pollInterval}
		}})
}

func TestTencentHAVIP_PassesEndpointConformanceSuite(t *testing.T) {
	endpointtest.Run(t, func(t *testing.T) endpointtest.Subject {
		s := newTencentFixture(t)
		again := func() endpoint.Endpoint { return announcedHAVIP{s.endpoint(), s} }
		return endpointtest.Subject{Endpoint: again(), NewInstance: again, FirstTarget: targetOf("db1", 0), SecondTarget: targetOf("db2", 0),
			ChangeExternally: func(context.Context) error { s.attachTo(db2Instance); return nil }, StopResponding: s.StopResponding}
	})
}

func TestTencentHAVIP_AssociatesPrimaryBeforeWaiting(t *testing.T) {
	s := newTencentFixture(t)
	s.attachTo(db1Instance)
	s.WithLock(func() { s.state.checkAssociation, s.state.associated = true, []string{db1Instance} })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.Override(func(action string) *cloudtest.Response {
		if action == "DescribeHaVips" && len(s.state.associated) > 1 {
			cancel() // Set polls again, but no host announces the address
		}
		return nil
	})

	if err := s.endpoint().Set(ctx, targetOf("db2", 7)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	s.WithLock(func() {
		if !slices.Equal(s.state.associated, []string{db1Instance, db2Instance}) || !slices.Equal(s.state.attachedTo, []string{db1Instance}) {
			t.Errorf("the HAVIP is associated with %v and attached to %v", s.state.associated, s.state.attachedTo)
		}
	})
}
