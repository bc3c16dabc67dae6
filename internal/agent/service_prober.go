package agent

import (
	"context"
	"net/netip"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/monitor/probe"
)

// serviceProber probes another node of a service cluster. It always probes the node's host, and
// probes the service's port while that node is the active node. The port is probed at the address
// that clients use, because a service may listen only on the VIP. The probe does not complete the
// TCP connection, so the service does not log it.
type serviceProber struct {
	*probe.Prober
	node         cluster.NodeName
	clientTarget probe.Target
	record       func() cluster.Record

	// answeredEpoch is the last epoch in which the service's port answered. Until the port has
	// answered in the current epoch, failed probes are ignored: a firewall may block this host, or
	// the VIP may still be moving.
	answeredEpoch cluster.Epoch
}

func newServiceProber(a *Agent, c *config.Config, n cluster.NodeName, at netip.AddrPort) (*serviceProber, error) {
	target := serviceProbeTarget(c, n, at)
	host, err := probe.New(target)
	if err != nil {
		return nil, err
	}
	if vips := c.WriterVIPsOf(n); len(vips) > 0 {
		target.Address = vips[0].Address
	}
	return &serviceProber{Prober: host, node: n, clientTarget: target, record: func() cluster.Record { return a.host.clusterRecord() }}, nil
}

// serviceProbeTarget returns the target for probing the service of node n at its own address.
func serviceProbeTarget(c *config.Config, n cluster.NodeName, at netip.AddrPort) probe.Target {
	t := c.Detection.Timeout
	return probe.Target{Node: n, Address: at.Addr(), Port: at.Port(), TCPOnly: true, HostTimeout: t.Host, PortTimeout: t.Port}
}

// Probe runs one probe of the node's host or of the service's port. It implements nodeProber.
func (p *serviceProber) Probe(ctx context.Context, layer detect.ProbeKind) probe.Result {
	if layer != detect.PortProbe {
		return p.Prober.Probe(ctx, layer)
	}
	if epoch := p.activeEpoch(); epoch != 0 {
		r := probe.ProbePortOnce(ctx, p.clientTarget)
		if r.Responded() {
			p.answeredEpoch = epoch
		}
		if p.answeredEpoch == epoch && p.activeEpoch() == epoch {
			return r
		}
	}
	return probe.Result{Layer: layer, Class: probe.ClassNotApplicable}
}

// activeEpoch returns the current epoch if the probed node is the active node and no failover or
// switchover is in progress. Otherwise it returns 0.
func (p *serviceProber) activeEpoch() cluster.Epoch {
	if r := p.record(); r.Primary == p.node && r.Phase == cluster.PhaseSteady {
		return r.Epoch
	}
	return 0
}

// ResetConnectErrors does nothing, because a service does not count failed connections.
func (p *serviceProber) ResetConnectErrors(context.Context) {}
