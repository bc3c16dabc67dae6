package setup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/ops/discover"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/container"
	"github.com/baton-db/baton/internal/platform/proc"
)

// minStopTimeout is the time in seconds that an engine should give a server for its shutdown.
const minStopTimeout = 60

// inspectContainer returns the container of a server, and the changes that the container needs. It
// returns "" for a container that Baton cannot control. The checks need no login.
func (p *plan) inspectContainer(ctx context.Context, server discover.Server) (container.Ref, config.Findings) {
	about := "server of " + string(p.cfg.Node)
	cannotControl := func(problem, remedy string) (container.Ref, config.Findings) {
		f := errorFinding(about, problem, remedy+" (docs/start/containers.md)")
		if p.hasAgentRunBefore() || os.Geteuid() != 0 { // the cluster may use the host's programs and its own commands
			f.Severity = config.Warning
		}
		return "", config.Findings{f}
	}
	d, err := server.Container.Inspect(ctx)
	if err != nil {
		return cannotControl(oneLine(err), "run the container engine and Baton as root")
	}
	if process, err := proc.Identify(server.PID); err == nil {
		if isInside, _ := process.DescendsFrom(d.State.PID); !isInside {
			return cannotControl("it uses the network of the container "+d.Ref.Name(), "give its own container `network_mode: host` (--network host)")
		}
	}
	about = "container " + d.Ref.Name()
	found := slices.Concat(checkContainerNetwork(about, server, d), checkContainerMounts(about, server, d))
	if d.HostConfig.AutoRemove {
		_, removed := cannotControl("the engine removes it when it stops, so Baton cannot start it again", "create it without --rm")
		return "", append(found, removed...)
	}
	canSetTimeout := d.Config.Labels["io.podman.compose.project"] == "" // podman-compose does not store it in the container
	if timeout := d.Config.StopTimeout; canSetTimeout && timeout >= 0 && timeout < minStopTimeout {
		found = append(found, warningFinding(about, fmt.Sprintf("`%s stop` kills the server after %d s, which Baton treats as a crash", d.Ref.Engine(), cmp.Or(timeout, 10)),
			describeContainerChange(d, "set `stop_grace_period: 10m`", "add `--stop-timeout 600`")))
	}
	return d.Ref, found
}

// describeContainerChange returns a remedy in the terms of the tool that created the container.
func describeContainerChange(d container.Details, inCompose, onCommandLine string) string {
	if service := d.Config.Labels["com.docker.compose.service"]; service != "" {
		return fmt.Sprintf("in the service %s of %s, %s; then run `%s compose up -d`, which restarts the server (docs/start/containers.md)",
			service, cmp.Or(d.Config.Labels["com.docker.compose.project.config_files"], "the compose file"), inCompose, d.Ref.Engine())
	}
	return fmt.Sprintf("in the `%s run` command, %s; then create the container again with the same data (docs/start/containers.md)", d.Ref.Engine(), onCommandLine)
}

// checkContainerNetwork refuses a container without host networking.
func checkContainerNetwork(about string, server discover.Server, d container.Details) config.Findings {
	if isShared, err := proc.SharesNetworkNamespace(server.PID); isShared || err != nil {
		return nil // the isolation check reports the error
	}
	var published []string
	var portChange string
	for port, bindings := range d.HostConfig.PortBindings {
		port = strings.TrimSuffix(port, "/tcp")
		for _, b := range bindings {
			published = append(published, strings.TrimLeft(strings.TrimPrefix(b.HostIP, "0.0.0.0")+":"+b.HostPort+":"+port, ":"))
			if port == "3306" && b.HostPort != port && b.HostPort != "" {
				portChange = ", and give the server the option `--port=" + b.HostPort + "` to keep its port"
			}
		}
	}
	const consequence = ", so its clients bypass the host's firewall and Baton cannot fence it"
	if slices.Sort(published); len(published) == 0 {
		return config.Findings{errorFinding(about, "it has its own network"+consequence,
			describeContainerChange(d, "remove `networks:` and add `network_mode: host`", "use `--network host`"))}
	}
	return config.Findings{errorFinding(about, "it publishes the port "+strings.Join(published, ", ")+consequence,
		describeContainerChange(d, "replace `ports:` and any `networks:` with `network_mode: host`"+portChange,
			"replace `-p "+strings.Join(published, " -p ")+"` with `--network host`"+portChange))}
}

// checkContainerMounts refuses a container whose socket, data or options the host does not have at
// the same paths.
func checkContainerMounts(about string, server discover.Server, d container.Details) (found config.Findings) {
	root := proc.RootOf(server.PID)
	require := func(content, dir string) {
		resolved, err := root.Resolve(dir)
		if isShared, _ := root.IsShared(dir); isShared || err != nil {
			return
		}
		dir = strings.TrimPrefix(resolved, string(root))
		remedy := describeContainerChange(d, "mount `"+dir+":"+dir+"` under `volumes:`", "mount `-v "+dir+":"+dir+"`")
		if content != "socket" {
			remedy = describeMoveToHost(d, dir) + remedy
		}
		found = append(found, errorFinding(about, "its "+content+" directory "+dir+" is not the host's directory of that name", remedy))
	}
	require("socket", filepath.Dir(server.Socket))
	require("data", server.DataDir)
	if options, err := (sqlbase.StartOptionsPredictor{PID: server.PID}).PredictOptions(); err == nil && len(options.IncludedDirs) > 0 &&
		!options.IncludesHostDirectory(server.PID) {
		require("option", options.IncludedDirs[len(options.IncludedDirs)-1])
	}
	return found
}

// describeMoveToHost returns the start of a remedy that keeps the files of a container's directory.
func describeMoveToHost(d container.Details, dir string) string {
	stop := "stop the container"
	if d.HostConfig.AutoRemove {
		stop = "make a backup, because --rm deletes unnamed volumes; " + stop
	}
	for _, m := range d.Mounts {
		if filepath.Clean(m.Destination) == dir && filepath.Clean(m.Source) != dir {
			return stop + ", move " + m.Source + " to " + dir + " on the host, and remove the old mount; "
		}
	}
	if files, err := os.ReadDir(string(proc.RootOf(d.State.PID)) + dir); err == nil && len(files) == 0 {
		return ""
	}
	return fmt.Sprintf("%s, and run `%s cp -a %s:%s %s`; ", stop, d.Ref.Engine(), d.Ref.Name(), dir, filepath.Dir(dir))
}

// checkIsolatedContainers explains why Baton cannot use the servers in containers with their own
// network. It is for a host on which no other server was found.
func (p *plan) checkIsolatedContainers(ctx context.Context, own config.Server) (found config.Findings) {
	mayBeAny := !p.hasAgentRunBefore() && !isSocketListening(ctx, own.Socket)
	for _, server := range p.isolatedServers {
		isAtSocket, _ := proc.RootOf(server.PID).IsShared(server.Socket)
		if mayBeAny || isAtSocket && server.ListensAt(own.Socket) {
			_, problems := p.inspectContainer(ctx, server)
			found = append(found, problems...)
		}
	}
	return found
}

// planContainer checks the programs of the server's image, and adds the step that makes systemd
// create the socket's directory. /run is empty after a reboot, and Podman does not start a container
// if the source of a mount is missing.
func (p *plan) planContainer(ctx context.Context, own config.Server) config.Findings {
	if own.Container == "" {
		return nil
	}
	found := preflight.CheckContainerPrograms(ctx, own)
	dir, err := filepath.EvalSymlinks(filepath.Dir(own.Socket))
	var stat syscall.Stat_t
	if err != nil || !strings.HasPrefix(dir, "/run/") || syscall.Stat(dir, &stat) != nil {
		return found
	}
	file := "/etc/tmpfiles.d/baton-" + p.cfg.Cluster + ".conf"
	text := fmt.Sprintf("d %q %04o %d %d\n", dir, stat.Mode&0o7777, stat.Uid, stat.Gid)
	if before, _ := os.ReadFile(file); string(before) == text {
		return found
	}
	p.addStep("create "+dir+" at every boot, in "+file, func(context.Context) error {
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		return atomicfile.Write(file, []byte(text), 0o644)
	})
	return append(found, checkWritable(file)...)
}
