package adopthost

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/topology"
	"github.com/baton-db/baton/internal/ops/importer"
	"github.com/baton-db/baton/internal/platform/runcmd"
)

const defaultKeepalivedFile = "/etc/keepalived/keepalived.conf"

// keepalivedFileOption matches the configuration file in /proc/PID/cmdline.
var keepalivedFileOption = regexp.MustCompile("\x00(?:-f\x00?|--use-file[=\x00])([^\x00]+)")

// keepalived is a running keepalived, or one that starts at the next boot.
type keepalived struct {
	file   string // its configuration
	root   string // the directory to which file is relative, if it does not run in keepalived.service
	isUnit bool
}

func systemctl(ctx context.Context, words ...string) error {
	_, err := runcmd.Command{Args: append([]string{"systemctl"}, words...), Timeout: 2 * time.Minute}.Run(ctx)
	return err
}

// findKeepalived returns the keepalived installations in this network namespace.
func findKeepalived(ctx context.Context) (all []keepalived) {
	ownNetwork, _ := os.Readlink("/proc/self/ns/net")
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range processes {
		read := func(name string) string {
			text, _ := os.ReadFile(filepath.Join(dir, name)) // empty if the process has exited
			return string(text)
		}
		if network, _ := os.Readlink(dir + "/ns/net"); network != ownNetwork || read("comm") != "keepalived\n" {
			continue
		}
		k := keepalived{file: defaultKeepalivedFile, isUnit: strings.Contains(read("cgroup"), "/keepalived.service")}
		if option := keepalivedFileOption.FindStringSubmatch(read("cmdline")); option != nil {
			k.file = option[1]
		}
		if !k.isUnit {
			k.root = dir + "/root"
		}
		if !slices.ContainsFunc(all, func(o keepalived) bool { return o.file == k.file && o.isUnit == k.isUnit }) {
			all = append(all, k)
		}
	}
	if info, err := os.Stat(defaultKeepalivedFile); len(all) == 0 && err == nil && info.Size() > 0 && systemctl(ctx, "is-enabled", "keepalived") == nil {
		all = append(all, keepalived{file: defaultKeepalivedFile, isUnit: true})
	}
	return all
}

// inspectKeepalived returns the cluster's VIPs that keepalived manages on this host, and why Baton
// must not stop it. A keepalived without such a VIP keeps running.
func (h Host) inspectKeepalived(ctx context.Context) (managed []netip.Addr, found []topology.Problem) {
	return h.checkKeepalived(findKeepalived(ctx))
}

func (h Host) checkKeepalived(all []keepalived) (managed []netip.Addr, found []topology.Problem) {
	refuse := func(cause, remedy string) {
		found = append(found, topology.Problem{Subject: "keepalived", Cause: cause, Remedy: remedy})
	}
	const manually = "stop it as described in docs/start/migration.md#keepalived"
	for _, k := range all {
		summary, err := importer.ReadKeepalivedSummary(filepath.Join(k.root, k.file))
		addresses := summary.Addresses
		others := slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool { return slices.Contains(h.Config.AllVIPs(), a) })
		switch {
		case err != nil:
			refuse("its VIPs are unknown: "+err.Error(), manually)
		case len(addresses) > 0 && len(h.Config.AllVIPs())+len(h.Config.Endpoints) == 0 && !summary.UsesBatonCheck:
			refuse(fmt.Sprintf("it manages %v, but the cluster has no VIP, so clients would not follow the primary", addresses),
				"list the database's VIP under addresses:, or let keepalived use the check of `baton config keepalived`")
		case len(others) == len(addresses):
			found = append(found, topology.Problem{Subject: "keepalived", Cause: "it keeps running, because it has none of the cluster's VIPs", IsWarning: true,
				Remedy: "if database clients use one of its addresses, list that address under addresses:, or see `baton config keepalived`"})
		case len(others) > 0:
			refuse(fmt.Sprintf("stopping it would also remove %v", others), "add these addresses to the cluster, or remove the cluster's VIPs from keepalived (docs/start/migration.md#keepalived)")
		case !k.isUnit:
			refuse("it does not run in keepalived.service", manually)
		default:
			managed = append(managed, addresses...)
		}
		if len(others) < len(addresses) && len(summary.StopScripts) > 0 {
			refuse("stopping it would run its "+summary.StopScripts[0]+" script, which could stop the server or make it read-only",
				"remove the notify and notify_stop lines from "+k.file+", and reload keepalived")
		}
	}
	return managed, found
}

func (h Host) stopKeepalived(ctx context.Context) error {
	managed, found := h.inspectKeepalived(ctx)
	if i := slices.IndexFunc(found, func(p topology.Problem) bool { return !p.IsWarning }); i >= 0 {
		return fmt.Errorf("stop keepalived: %s", found[i].Cause)
	}
	if len(managed) == 0 {
		return nil
	}
	return systemctl(ctx, "disable", "--now", "keepalived")
}
