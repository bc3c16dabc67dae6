package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/test/lab/process"
)

// An ExampleCluster is the service cluster of an example that runs in a lab.
type ExampleCluster struct {
	Example
	// Lab provides the hosts, and the database cluster if the example has one. Its Down method also
	// removes the example.
	Lab *Lab
	env labEnv
}

// UpExample creates a lab, installs the example as its page describes, and waits until the standby
// node could take over. If it fails, it removes the lab.
func UpExample(ctx context.Context, e Example, o Options, progress io.Writer) (*ExampleCluster, error) {
	if err := e.CheckRequirements(); err != nil {
		return nil, err
	}
	l, err := e.createLab(ctx, o, progress)
	if err != nil {
		return nil, err
	}

	c := &ExampleCluster{Example: e, Lab: l, env: l.Power.labEnv}
	fmt.Fprintf(progress, "starting the example %s on %s\n", e.dir, strings.Join(c.Nodes(), ", "))
	short, cancel := context.WithTimeout(ctx, upTimeout)
	defer cancel()
	if err := RunSteps(
		func() error { return errors.Join(c.installProgram(c.service), c.installProgram(c.proxy)) },
		func() error { return c.generateConfigs(short) },
		func() error { return ForEachParallel(c.Nodes(), func(n string) error { return c.startHost(short, n) }) },
		func() error { _, err := c.WaitSteady(short); return err },
	); err != nil {
		return nil, l.downAfterFailure(ctx, err)
	}
	return c, nil
}

// createLab creates the hosts of the example, and the database cluster if it needs one.
func (e Example) createLab(ctx context.Context, o Options, progress io.Writer) (*Lab, error) {
	o.ExtraHosts = e.hosts
	if e.needsDatabase {
		return Up(ctx, o, progress)
	}
	o, err := o.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidOptions, err)
	}
	return create(ctx, &Layout{Options: o}, func(ctx context.Context, l *Lab) error { return l.buildNetwork(ctx) })
}

// Nodes returns the data nodes of the example, followed by its witnesses.
func (c *ExampleCluster) Nodes() []string { return slices.Concat(c.service.hosts, c.witnesses) }

// OtherNode returns the data node that is not the given one.
func (c *ExampleCluster) OtherNode(node string) string {
	return c.service.hosts[1-slices.Index(c.service.hosts, node)]
}

// startHost starts the example's program and then its agent on a host.
func (c *ExampleCluster) startHost(ctx context.Context, host string) error {
	for _, p := range []exampleProgram{c.service, c.proxy} {
		if slices.Contains(p.hosts, host) {
			if err := c.startProgram(ctx, p, host); err != nil {
				return err
			}
		}
	}
	name := c.cluster + "-agent"
	_, err := c.env.start(host, host+"-"+name, name+".log", []string{c.Lab.Binary, "run", "--config", c.configFile(host)}, c.searchPath(host))
	return err
}

func (c *ExampleCluster) startProgram(ctx context.Context, p exampleProgram, host string) error {
	args := []string{"env", c.searchPath(host)}
	for _, arg := range p.args {
		args = append(args, c.HostPaths(host, arg))
	}
	return c.Lab.Endpoints.startDaemon(ctx, daemon{name: p.name, host: host, args: args, ready: func(ctx context.Context) error {
		conn, err := c.env.net.DialContext(ctx, host, "tcp", fmt.Sprintf("127.0.0.1:%d", p.port))
		if err != nil {
			return err
		}
		return conn.Close()
	}})
}

// StartService starts the service on a node, as its service manager would after a crash.
func (c *ExampleCluster) StartService(ctx context.Context, node string) error {
	return c.startProgram(ctx, c.service, node)
}

// ServiceProcess returns the main process of the service on a node. It may have exited.
func (c *ExampleCluster) ServiceProcess(node string) process.Process {
	p, _ := process.Lookup(c.Lab.Dir, c.serviceProcessName(node))
	return p
}

func (c *ExampleCluster) serviceProcessName(node string) string {
	return daemon{name: c.service.name, host: node}.processName()
}

// KillService kills all processes of the service on a node.
func (c *ExampleCluster) KillService(ctx context.Context, node string) error {
	return c.env.signalSession(ctx, c.serviceProcessName(node), unix.SIGKILL)
}

// PowerOff cuts the power of a host.
func (c *ExampleCluster) PowerOff(ctx context.Context, host string) error {
	return c.Lab.Power.powerOff(ctx, host)
}

// Status returns the status that the example's agent on a node reports.
func (c *ExampleCluster) Status(ctx context.Context, node string) (api.Status, error) {
	return queryStatus(ctx, c.ControlSocket(node), node)
}

// WaitSteady waits until all agents agree on the active node, the standby node could take over, and
// no other node has the VIP. It returns the active node.
func (c *ExampleCluster) WaitSteady(ctx context.Context) (active string, err error) {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	err = WaitUntil(ctx, "the cluster "+c.cluster+" is steady", func(ctx context.Context) error {
		st, err := CheckAgreement(ctx, c.Nodes(), c.Status)
		if err != nil {
			return err
		}
		if st.Preview == nil || st.Preview.Switchover.Candidate == "" {
			return errors.New("no standby node could take over")
		}
		active = string(st.Primary)
		return c.checkVIP(ctx, active)
	})
	return active, err
}

// WaitActive waits until a node has taken over and no other node has the VIP. It returns the
// failover.
func (c *ExampleCluster) WaitActive(ctx context.Context, node string) (s timeline.Switch, err error) {
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	err = WaitUntil(ctx, node+" is the active node", func(ctx context.Context) error {
		st, err := c.Status(ctx, node)
		if err != nil {
			return err
		}
		if string(st.Primary) != node || st.Phase != cluster.PhaseSteady {
			return fmt.Errorf("the active node is %q in phase %s (%s %s)", st.Primary, st.Phase, st.Reason, st.Detail)
		}
		if s, err = c.Lab.completedSwitch(ctx, c.ControlSocket(node), node); err != nil {
			return err
		}
		return c.checkVIP(ctx, node)
	})
	return s, err
}

// checkVIP returns an error unless only the active node has the VIP. An example with a proxy has no
// VIP.
func (c *ExampleCluster) checkVIP(ctx context.Context, active string) error {
	if len(c.proxy.hosts) > 0 {
		return nil
	}
	for _, n := range c.service.hosts {
		has, err := c.env.net.HasAddress(ctx, n, c.Address.Addr())
		if err != nil {
			return err
		}
		if has != (n == active) {
			return fmt.Errorf("the active node is %s, and %s has the VIP: %t", active, n, has)
		}
	}
	return nil
}
