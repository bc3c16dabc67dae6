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

// The unit that the package has for the agent, and the file that it reads.
const (
	defaultUnit   = "baton.service"
	defaultConfig = "/etc/baton/baton.yaml"
)

// properties returns what systemd knows of a unit; nothing if it cannot be asked.
func (p *plan) properties(ctx context.Context, unit string) map[string]string {
	out, _ := p.systemctl(ctx, "show", "--property=LoadState,ActiveState,MainPID,ExecStart", unit)
	all := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		all[name] = value
	}
	return all
}

var configFlag = regexp.MustCompile(`--config[= ](\S+)`)

// findUnit finds the unit that runs the agent with this configuration. There may be none if the
// agent runs already.
func (p *plan) findUnit(ctx context.Context) config.Findings {
	p.unit = ""
	own := "baton-" + p.cfg.Cluster + ".service"
	var other string // the configuration of the default unit
	for _, unit := range []string{defaultUnit, own, "baton@" + p.cfg.Cluster + ".service"} {
		is := p.properties(ctx, unit)
		reads := p.defaultConfig
		if m := configFlag.FindStringSubmatch(is["ExecStart"]); m != nil {
			reads = m[1]
		}
		if unit == defaultUnit {
			other = reads
			if _, err := p.systemctl(ctx, "cat", unit); err != nil || is["LoadState"] == "masked" {
				p.unit = unit
				return config.Findings{refuse(unit, "systemd does not know it: "+oneLine(cmp.Or(err, errMasked)),
					"install the package, or run `make install` and `systemctl daemon-reload`; unmask it if it is masked")}
			}
			// Without an answer from systemd, only a file at the default place shows another cluster.
			if _, err := os.Stat(p.defaultConfig); err != nil && is["ExecStart"] == "" {
				reads = p.Config
			}
		}
		if (unit == defaultUnit || is["LoadState"] == "loaded") && samePath(reads, p.Config) {
			p.unit = unit
			return nil
		}
	}
	if p.agentRuns {
		return nil
	}
	file, _ := filepath.Abs(p.Config) // only for the message
	return config.Findings{refuse(p.Config, "no unit would start an agent with it: "+defaultUnit+" reads "+other,
		fmt.Sprintf("copy %s to %s, add --config %s to its ExecStart, and run `systemctl daemon-reload`",
			defaultUnit, filepath.Join(p.units, own), file))}
}

var errMasked = errors.New("it is masked")

// samePath reports whether two paths name the same file, which need not exist.
func samePath(a, b string) bool {
	resolve := func(path string) string {
		path, _ = filepath.Abs(path) // fails only without a working directory
		if target, err := filepath.EvalSymlinks(path); err == nil {
			return target
		}
		return path
	}
	return resolve(a) == resolve(b)
}

// unitIn returns the unit that a command such as [systemctl, stop, mariadb] acts on.
func unitIn(words []string) (string, bool) {
	if len(words) != 3 || filepath.Base(words[0]) != "systemctl" {
		return "", false
	}
	return strings.TrimSuffix(words[2], ".service") + ".service", true
}

var unitInCgroup = regexp.MustCompile(`(?m)/([^/\n]+\.service)$`)

// checkServerUnit refuses server.start and server.stop if they would not act on this server.
func (p *plan) checkServerUnit(ctx context.Context, own config.Server) (found config.Findings) {
	remedy := "name the server's unit in server.start and server.stop (baton init --server-unit)"
	cgroup, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", p.found.process.PID)) // only for the message
	if m := unitInCgroup.FindSubmatch(cgroup); m != nil {
		remedy += "; its process is in " + string(m[1])
	}
	report := func(fails bool, about, what string) {
		f := refuse(about, what, remedy)
		if !fails || p.cfg.Mode == cluster.ModeObserve {
			f.Severity = config.Warning
		}
		found = append(found, f)
	}

	for _, words := range [][]string{own.Start, own.Stop} {
		unit, isUnit := unitIn(words)
		if !isUnit {
			continue
		}
		is := p.properties(ctx, unit)
		main, _ := strconv.Atoi(is["MainPID"]) // 0: there is none
		switch _, err := p.systemctl(ctx, "cat", unit); {
		case err != nil || is["LoadState"] == "masked":
			report(true, unit, "systemd does not know the server's unit: "+oneLine(cmp.Or(err, errMasked)))
		case p.found.process.PID == 0:
		case is["ActiveState"] == "inactive" || is["ActiveState"] == "failed":
			report(p.restarts(), unit, "it is not active, so it does not run the server at "+own.Socket)
		case runsOtherServer(main, p.found.process):
			report(true, unit, "it runs another server than the one at "+own.Socket)
		}
	}
	return found
}

// runsOtherServer reports whether a unit's main process is a database server, and not this one.
func runsOtherServer(main int, server proc.ID) bool {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", main))
	ours, err := server.DescendsFrom(main)
	return err == nil && !ours && regexp.MustCompile(`^(mysqld|mariadbd)`).Match(name)
}

// StopsServer reports whether the unit with that main process runs the server of cfg's node.
func StopsServer(ctx context.Context, cfg *config.Config, mainPID int) (bool, error) {
	if cfg.IsWitness() {
		return false, nil
	}
	server, err := proc.BySocket(ctx, cfg.ServerOf(cfg.Node).Socket)
	if err != nil {
		return false, err
	}
	return server.DescendsFrom(mainPID)
}

var plainPath = regexp.MustCompile(`^[\w@+./-]+$`)

// handover plans the drop-in that switches over before the server's unit stops. The package has
// one for the distributions' units and the default configuration. Any other unit or
// configuration gets its own. A drop-in that the operator has edited is kept.
func (p *plan) handover(own config.Server) config.Findings {
	unit, isUnit := unitIn(own.Stop)
	template, err := os.ReadFile(filepath.Join(p.shipped, "mariadb.service.d/baton.conf"))
	if !isUnit || err != nil {
		return nil // the server or Baton was installed in another way
	}
	text := string(template)
	if !samePath(p.Config, p.defaultConfig) {
		file, _ := filepath.Abs(p.Config) // fails only without a working directory
		if !plainPath.MatchString(file) {
			return config.Findings{refuse(file, "a systemd drop-in cannot name it", "use a path of letters, digits and _@+./-")}
		}
		text = strings.ReplaceAll(text, "/usr/bin/baton ", "/usr/bin/baton --config "+file+" ")
	} else if _, err := os.Stat(filepath.Join(p.shipped, unit+".d/baton.conf")); err == nil {
		return nil
	}
	if p.unit != "" {
		text += "\n# At shutdown the server stops before its agent.\n[Unit]\nAfter=" + p.unit + "\n"
	}

	to := filepath.Join(p.units, unit+".d/baton.conf")
	if before, err := os.ReadFile(to); err == nil && (string(before) == text || directives(before) != directives(template)) {
		return nil
	}
	p.add("have the role handed over before "+own.Stop[2]+" stops, by "+to, func(ctx context.Context) error {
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

// directives returns a unit file without comments and empty lines.
func directives(file []byte) string {
	return regexp.MustCompile(`(?m)^(#.*)?\n`).ReplaceAllString(string(file), "")
}
