package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/proc"
)

// The agent's systemd unit from the package, and the configuration file that it reads.
const (
	defaultUnit   = "baton.service"
	defaultConfig = "/etc/baton/baton.yaml"
)

// unitProperties returns the systemd properties of a unit. The map is empty if systemctl fails.
func (p *plan) unitProperties(ctx context.Context, unit string) map[string]string {
	out, _ := p.systemctl(ctx, "show", "--property=LoadState,ActiveState,MainPID,ExecStart", unit)
	all := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		all[name] = value
	}
	return all
}

var configFlagPattern = regexp.MustCompile(`--config[= ](\S+)`)

// findAgentUnit finds the systemd unit that runs the agent with this configuration. No unit is
// required if the agent is already running.
func (p *plan) findAgentUnit(ctx context.Context) config.Findings {
	p.agentUnit = ""
	own := "baton-" + p.cfg.Cluster + ".service"
	var other string // the configuration of the default unit
	for _, unit := range []string{defaultUnit, own, "baton@" + p.cfg.Cluster + ".service"} {
		props := p.unitProperties(ctx, unit)
		reads := p.defaultConfig
		if m := configFlagPattern.FindStringSubmatch(props["ExecStart"]); m != nil {
			reads = m[1]
		}
		if unit == defaultUnit {
			other = reads
			if _, err := p.systemctl(ctx, "cat", unit); err != nil || props["LoadState"] == "masked" {
				p.agentUnit = unit
				return config.Findings{errorFinding(unit, "systemd cannot load this unit: "+oneLine(cmp.Or(err, errMasked)),
					"install the package, or run `make install` and `systemctl daemon-reload`; unmask it if it is masked")}
			}
			// If systemd reports no ExecStart, only a file at the default path indicates that the
			// unit belongs to another cluster.
			if _, err := os.Stat(p.defaultConfig); err != nil && props["ExecStart"] == "" {
				reads = p.Config
			}
		}
		if (unit == defaultUnit || props["LoadState"] == "loaded") && samePath(reads, p.Config) {
			p.agentUnit = unit
			return nil
		}
	}
	if p.isAgentRunning {
		return nil
	}
	file, _ := filepath.Abs(p.Config) // the absolute path is used only in the message
	return config.Findings{errorFinding(p.Config, "no systemd unit starts an agent with this file: "+defaultUnit+" reads "+other,
		fmt.Sprintf("copy %s to %s, add --config %s to its ExecStart, and run `systemctl daemon-reload`",
			defaultUnit, filepath.Join(p.adminUnitDir, own), file))}
}

var errMasked = errors.New("it is masked")

// samePath reports whether two paths name the same file, which need not exist.
func samePath(a, b string) bool {
	resolve := func(path string) string {
		path, _ = filepath.Abs(path) // Abs fails only without a working directory
		if target, err := filepath.EvalSymlinks(path); err == nil {
			return target
		}
		return path
	}
	return resolve(a) == resolve(b)
}

// unitOfCommand returns the unit that a command such as [systemctl, stop, mariadb] acts on.
func unitOfCommand(words []string) (string, bool) {
	if len(words) != 3 || filepath.Base(words[0]) != "systemctl" {
		return "", false
	}
	return strings.TrimSuffix(words[2], ".service") + ".service", true
}

var cgroupUnitPattern = regexp.MustCompile(`(?m)/([^/\n]+\.service)$`)

// checkServerUnit refuses server.start and server.stop if they would not act on this server.
func (p *plan) checkServerUnit(ctx context.Context, own config.Server) (found config.Findings) {
	remedy := "specify the server's unit in server.start and server.stop (baton init --server-unit)"
	cgroup, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", p.serverState.process.PID)) // the cgroup is used only in the message
	if m := cgroupUnitPattern.FindSubmatch(cgroup); m != nil {
		remedy += "; its process is in " + string(m[1])
	}
	report := func(fails bool, about, problem string) {
		f := errorFinding(about, problem, remedy)
		if !fails || p.cfg.Mode == cluster.ModeObserve {
			f.Severity = config.Warning
		}
		found = append(found, f)
	}

	for _, words := range [][]string{own.Start, own.Stop} {
		unit, isUnit := unitOfCommand(words)
		if !isUnit {
			continue
		}
		props := p.unitProperties(ctx, unit)
		main, _ := strconv.Atoi(props["MainPID"]) // 0 if the unit has no main process
		switch _, err := p.systemctl(ctx, "cat", unit); {
		case err != nil || props["LoadState"] == "masked":
			report(true, unit, "systemd cannot load the server's unit: "+oneLine(cmp.Or(err, errMasked)))
		case p.serverState.process.PID == 0:
		case props["ActiveState"] == "inactive" || props["ActiveState"] == "failed":
			report(p.plansRestart(), unit, "it is not active, so it does not run the server at "+own.Socket)
		case runsOtherServer(main, p.serverState.process):
			report(true, unit, "it runs a different server from the one at "+own.Socket)
		}
	}
	return found
}

// runsOtherServer reports whether a unit's main process is a database server other than the given
// one.
func runsOtherServer(main int, server proc.ID) bool {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", main))
	ours, err := server.DescendsFrom(main)
	return err == nil && !ours && regexp.MustCompile(`^(mysqld|mariadbd)`).Match(name)
}

// UnitRunsServer reports whether the unit with the given main process runs the server of cfg's
// node.
func UnitRunsServer(ctx context.Context, cfg *config.Config, mainPID int) (bool, error) {
	if cfg.IsWitness() || cfg.IsService() {
		return false, nil
	}
	server, err := proc.FindBySocket(ctx, cfg.ServerOf(cfg.Node).Socket)
	if err != nil {
		return false, err
	}
	return server.DescendsFrom(mainPID)
}

var plainPathPattern = regexp.MustCompile(`^[\w@+./-]+$`)

// planSwitchoverDropIn adds the step that installs a systemd drop-in, which performs a switchover
// before the server's unit stops. The package includes one for the distributions' units and the
// default configuration. Any other unit or configuration gets its own. A drop-in that the operator
// has edited is kept.
func (p *plan) planSwitchoverDropIn(own config.Server) config.Findings {
	unit, isUnit := unitOfCommand(own.Stop)
	template, err := os.ReadFile(filepath.Join(p.packageUnitDir, "mariadb.service.d/baton.conf"))
	if !isUnit || err != nil {
		return nil // the server or Baton was not installed from a package
	}
	text := string(template)
	if !samePath(p.Config, p.defaultConfig) {
		file, _ := filepath.Abs(p.Config) // Abs fails only without a working directory
		if !plainPathPattern.MatchString(file) {
			return config.Findings{errorFinding(file, "this path cannot be used in a systemd drop-in", "use a path of letters, digits and _@+./-")}
		}
		text = strings.ReplaceAll(text, "/usr/bin/baton ", "/usr/bin/baton --config "+file+" ")
	} else if _, err := os.Stat(filepath.Join(p.packageUnitDir, unit+".d/baton.conf")); err == nil {
		return nil
	}
	if p.agentUnit != "" {
		text += "\n# At shutdown the server stops before its agent.\n[Unit]\nAfter=" + p.agentUnit + "\n"
	}

	to := filepath.Join(p.adminUnitDir, unit+".d/baton.conf")
	if before, err := os.ReadFile(to); err == nil && (string(before) == text || unitDirectives(before) != unitDirectives(template)) {
		return nil
	}
	p.addStep("configure a switchover before "+own.Stop[2]+" stops, in "+to, func(ctx context.Context) error {
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		if err := atomicfile.Write(to, []byte(text), 0o644); err != nil {
			return err
		}
		_, err := p.systemctl(ctx, "daemon-reload")
		return err
	})
	return checkWritable(to)
}

// unitDirectives returns the content of a unit file without comments and empty lines.
func unitDirectives(file []byte) string {
	return regexp.MustCompile(`(?m)^(#.*)?\n`).ReplaceAllString(string(file), "")
}
