// Package systemd answers whether Baton runs where its users have it: on Debian as it is
// installed, with systemd as the first process, servers from packages, and Baton from its
// own. It makes such hosts on this machine, each with a disk and a network, plugs them
// together, and lets them lose their power.
//
// It never touches the machine's own services or network. The one rule: a host keeps
// nothing that a real one would lose, and loses nothing that a real one would keep.
package systemd

import (
	"context"
	"crypto/sha256"
	_ "embed" // what boots a host
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/disk"
	"github.com/baton-db/baton/test/lab/network"
	"github.com/baton-db/baton/test/lab/process"
)

// Options say what hosts there are.
type Options struct {
	Name  string   `json:"name"`  // part of the names of their network namespaces; a-z and 0-9
	Dir   string   `json:"dir"`   // made anew, and removed by Down
	Image string   `json:"image"` // what Image returned
	Names []string `json:"names"` // of the hosts; at most nine
}

// Hosts are machines on one network, and a client's beside them.
type Hosts struct {
	Options

	net network.Network
}

// Client is the host that clients are on. It is a network and nothing else.
const Client = "cl"

// Address is where a host is: where the manual has its examples.
func (h *Hosts) Address(name string) string { return fmt.Sprintf("10.0.0.%d", h.plug(name).Number) }

// plugIn gives a host its network.
func (h *Hosts) plugIn(ctx context.Context, name string) error {
	if err := h.net.AddHost(ctx, h.plug(name)); err != nil {
		return err
	}
	return h.net.RunIP(ctx, name, "addr flush dev eth0 scope global", "addr add "+h.Address(name)+"/24 dev eth0")
}

func (h *Hosts) plug(name string) network.Host {
	if name == Client {
		return network.Host{Name: Client, Number: 100}
	}
	i := slices.Index(h.Names, name)
	if i < 0 {
		panic(fmt.Sprintf("there is no host %q, only %v", name, h.Names)) // names come from tests
	}
	return network.Host{Name: name, Number: 11 + i}
}

// Check says what this machine lacks for hosts, all at once.
func Check() error {
	lacks := []error{disk.CheckRequirements()}
	for _, p := range [][2]string{
		{"ip", "iproute2"}, {"unshare", "util-linux"}, {"nsenter", "util-linux"},
		{"pivot_root", "util-linux"}, {"mmdebstrap", "mmdebstrap"},
	} {
		if _, err := exec.LookPath(p[0]); err != nil {
			lacks = append(lacks, fmt.Errorf("no program %s: install the package %s", p[0], p[1]))
		}
	}
	return errors.Join(lacks...)
}

// stateFile is what makes a directory one of hosts.
const stateFile = "hosts.json"

// Up makes hosts and waits until they have booted.
func Up(ctx context.Context, o Options) (*Hosts, error) {
	h := &Hosts{Options: o, net: network.Network{Prefix: "baton-" + o.Name + "-"}}
	state, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("make hosts: %w", err)
	}
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("make hosts: %w", err)
	}
	if err := os.WriteFile(h.path(stateFile), state, 0o600); err != nil { // from here on Open finds them
		return nil, fmt.Errorf("make hosts: %w", err)
	}
	if err := h.build(ctx); err != nil {
		return nil, errors.Join(err, h.Down(ctx))
	}
	return h, nil
}

// Open finds hosts that another process has made.
func Open(dir string) (*Hosts, error) {
	b, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err != nil {
		return nil, fmt.Errorf("find hosts: %w", err)
	}
	h := new(Hosts)
	if err := json.Unmarshal(b, h); err != nil {
		return nil, fmt.Errorf("find hosts in %s: %w", dir, err)
	}
	h.net = network.Network{Prefix: "baton-" + h.Name + "-"}
	return h, nil
}

func (h *Hosts) path(elements ...string) string {
	return filepath.Join(append([]string{h.Dir}, elements...)...)
}

func (h *Hosts) build(ctx context.Context) error {
	if err := h.net.Build(ctx); err != nil {
		return err
	}
	if err := h.plugIn(ctx, Client); err != nil {
		return err
	}
	for _, n := range h.Names {
		if err := h.install(ctx, n); err != nil {
			return fmt.Errorf("install %s: %w", n, err)
		}
	}
	return h.PowerOn(ctx, h.Names...)
}

// diskSize is what a host's disk holds. It takes no more room than what is written to it.
const diskSize = 8 << 30

// install gives a host its disk, and what an installer asks for.
func (h *Hosts) install(ctx context.Context, name string) error {
	for _, d := range []string{"disk", "root", "cgroup", "etc"} {
		if err := os.MkdirAll(h.path(name, d), 0o755); err != nil {
			return err
		}
	}

	hosts := "127.0.0.1 localhost\n"
	for _, n := range append([]string{Client}, h.Names...) {
		hosts += h.Address(n) + " " + n + "\n"
	}
	for file, text := range map[string]string{
		"hostname": name + "\n", "hosts": hosts, "resolv.conf": "",
		// Without one, systemd takes the first boot for the first ever and enables every service.
		"machine-id": fmt.Sprintf("%x\n", sha256.Sum256([]byte(h.Dir+name)))[:32] + "\n",
	} {
		if err := os.WriteFile(h.path(name, "etc", file), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return disk.Disk{Image: h.path(name, "disk.img")}.Create(ctx, diskSize)
}

// bootLimit is how long a host may take to boot on a slow and busy machine.
const bootLimit = 2 * time.Minute

//go:embed boot.sh
var bootScript string

//go:embed init.sh
var initScript string

// PowerOn boots hosts with their disks as they are, and waits until they are up.
func (h *Hosts) PowerOn(ctx context.Context, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, bootLimit)
	defer cancel()
	return lab.ForEachParallel(names, func(n string) error {
		if err := h.plugIn(ctx, n); err != nil {
			return err
		}
		p, err := process.Start(process.Spec{
			LabDir: h.Dir, Name: n, Namespace: h.net.Namespace(n), Log: h.path(n, "console.log"),
			Args: []string{"sh", "-c", bootScript, "boot", h.path(n), n, h.Image, h.group(n), initScript},
		})
		if err != nil {
			return err
		}
		return lab.WaitProcessReady(ctx, p, n+" has booted", h.path(n, "console.log"), func(ctx context.Context) error {
			out, err := h.Run(ctx, n, "systemctl is-system-running")
			if state := strings.TrimSpace(out); state != "running" && state != "degraded" {
				return fmt.Errorf("it is %q (%w)", state, err)
			}
			return nil
		})
	})
}

// PowerOff takes the power of hosts, all at the same moment. What they had written and
// not synced is gone, and so is all that their kernels held.
func (h *Hosts) PowerOff(ctx context.Context, names ...string) error {
	// The cables first: nobody shall hear what a host says whose disk is dead.
	err := lab.ForEachParallel(names, func(n string) error { return h.net.SetPort(ctx, n, false) })
	if err != nil {
		return err
	}
	return lab.ForEachParallel(names, func(n string) error {
		p, ok := process.Lookup(h.Dir, n)
		if !ok || !p.IsAlive() {
			return fmt.Errorf("%s has no power", n)
		}
		// That process sees the disk, which is mounted for the host alone.
		if err := shutDisk(fmt.Sprintf("/proc/%d/root%s", p.PID, h.path(n, "disk"))); err != nil {
			return fmt.Errorf("cut the power of %s: %w", n, err)
		}
		return h.end(ctx, n)
	})
}

// ShutDown has a host shut itself down, as an administrator does, and returns once it is off.
func (h *Hosts) ShutDown(ctx context.Context, name string) error {
	p, ok := process.Lookup(h.Dir, name)
	if !ok || !p.IsAlive() {
		return fmt.Errorf("%s has no power", name)
	}
	if out, err := h.Run(ctx, name, "systemctl poweroff --no-block"); err != nil {
		return fmt.Errorf("shut %s down: %w: %s", name, err, out)
	}
	return errors.Join(p.Wait(ctx), h.end(ctx, name))
}

// end kills what runs on a host, and takes its network away.
func (h *Hosts) end(ctx context.Context, name string) error {
	return lab.RunSteps(
		func() error {
			return lab.IgnoreError(os.ErrNotExist, process.KillLabProcesses(ctx, h.Dir, h.net.Namespace(name)))
		},
		func() error { return lab.IgnoreError(os.ErrNotExist, os.Remove(h.path(name, "init"))) },
		func() error { return h.net.RemoveHost(ctx, name) },
		func() error { return h.removeGroup(ctx, name) },
		func() error {
			return lab.WaitUntil(ctx, "nobody uses the disk of "+name,
				func(context.Context) error { return unused(h.path(name, "disk.img")) })
		},
	)
}

// downLimit is how long it may take to end everything.
const downLimit = time.Minute

// Down ends the hosts and removes all that was theirs, also if ctx has been cancelled.
func (h *Hosts) Down(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), downLimit)
	defer cancel()
	return lab.RunSteps(
		func() error { return lab.ForEachParallel(h.Names, func(n string) error { return h.end(ctx, n) }) },
		func() error { return h.net.Remove(ctx) },
		func() error { return os.RemoveAll(h.Dir) },
	)
}

// SetLink switches the far end of a host's cable on or off.
func (h *Hosts) SetLink(ctx context.Context, host string, up bool) error {
	return h.net.SetPort(ctx, host, up)
}

// SaveLogs writes what every host's journal holds to a directory.
func (h *Hosts) SaveLogs(ctx context.Context, dir string) error {
	return lab.ForEachParallel(h.Names, func(n string) error {
		f, err := os.Create(filepath.Join(dir, n+".journal"))
		if err != nil {
			return fmt.Errorf("save the journal of %s: %w", n, err)
		}
		defer f.Close()
		cmd, err := h.Command(ctx, n, "journalctl", "--no-pager", "--output=short-precise")
		if err != nil {
			_, err = io.WriteString(f, err.Error())
			return err
		}
		cmd.Stdout, cmd.Stderr = f, f
		return cmd.Run()
	})
}
