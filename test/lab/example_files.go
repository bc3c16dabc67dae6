package lab

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/baton-db/baton/docs/examples"
	"github.com/baton-db/baton/test/lab/process"
)

// hostPathPattern matches the beginning of the paths in an example that belong to one host.
var hostPathPattern = regexp.MustCompile(`/(etc|run|var|usr/local)/`)

// HostPaths rewrites the paths in a text into the directory of a host. The hosts of a lab share one
// file system, so this is the only change that the lab makes to an example.
func (c *ExampleCluster) HostPaths(host, text string) string {
	return hostPathPattern.ReplaceAllStringFunc(text, func(dir string) string { return c.Lab.path(host) + dir })
}

// installFile writes a file to the given path of a host.
func (c *ExampleCluster) installFile(host, path, text string) error {
	path = c.HostPaths(host, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("install %s: %w", path, err)
	}
	return writeFile(path, []byte(text), 0o700)
}

// installProgram installs the files of a program on its hosts.
func (c *ExampleCluster) installProgram(p exampleProgram) error {
	return ForEachParallel(p.hosts, func(host string) error {
		for name, path := range p.files {
			text, err := fs.ReadFile(examples.Files, c.dir+"/"+name)
			if err != nil {
				return err
			}
			if err := c.installFile(host, path, c.HostPaths(host, string(text))); err != nil {
				return err
			}
		}
		if p.name == "nginx" {
			return c.installNginx(host)
		}
		return nil
	})
}

const exampleNginxSite = "/etc/nginx/conf.d/site.conf"

// exampleNginxConfig replaces the nginx.conf of Debian's package. The workers run as root, because
// no other user can read the lab's directory.
const exampleNginxConfig = `user root;
daemon off;
worker_processes 2;
pid /run/nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path /run/body;
    proxy_temp_path /run/proxy;
    fastcgi_temp_path /run/fastcgi;
    uwsgi_temp_path /run/uwsgi;
    scgi_temp_path /run/scgi;
    include /etc/nginx/conf.d/*.conf;
}
`

// installNginx gives a host what Debian's package provides: a main configuration file, an nginx
// command that uses it, and a start page. The page contains the host's name.
func (c *ExampleCluster) installNginx(host string) error {
	program, err := requirement{file: "nginx"}.find()
	if err != nil {
		return err
	}
	const config = "/etc/nginx/nginx.conf"
	command := fmt.Sprintf("#!/bin/sh\nexec %s -e stderr -c %s \"$@\"\n", program, c.HostPaths(host, config))
	return RunSteps(
		func() error { return os.MkdirAll(c.HostPaths(host, "/run/"), 0o700) },
		func() error { return c.installFile(host, config, c.HostPaths(host, exampleNginxConfig)) },
		func() error { return c.installFile(host, "/usr/local/bin/nginx", command) },
		func() error { return c.installFile(host, "/var/www/html/index.html", host) },
	)
}

// searchPath returns the PATH variable of a host.
func (c *ExampleCluster) searchPath(host string) string {
	dirs := append([]string{c.HostPaths(host, "/usr/local/bin"), filepath.Dir(c.Lab.Binary), os.Getenv("PATH")}, sbinDirs[:]...)
	return "PATH=" + strings.Join(dirs, string(filepath.ListSeparator))
}

// configFile returns the configuration file that `baton init` has generated for a node.
func (c *ExampleCluster) configFile(node string) string {
	return c.Lab.path(c.dir, "baton-"+c.cluster, node, "baton.yaml")
}

// ControlSocket returns the path of the socket on which the node's agent accepts commands.
func (c *ExampleCluster) ControlSocket(node string) string {
	return c.HostPaths(node, "/run/"+c.cluster+".sock")
}

// generateConfigs runs the example's `baton init`, and rewrites the paths in the generated files.
func (c *ExampleCluster) generateConfigs(ctx context.Context) error {
	files, err := fs.Sub(examples.Files, c.dir)
	if err == nil {
		err = os.CopyFS(c.Lab.path(c.dir), files)
	}
	if err != nil {
		return fmt.Errorf("copy the example %s: %w", c.dir, err)
	}
	cmd := exec.CommandContext(ctx, "env", append([]string{c.searchPath(c.Nodes()[0])}, c.initCommand...)...)
	cmd.Dir = c.Lab.path(c.dir)
	if err := process.RunCommand(cmd); err != nil {
		return err
	}

	return ForEachParallel(c.Nodes(), func(node string) error {
		text, err := os.ReadFile(c.configFile(node))
		if err != nil {
			return err
		}
		// The paths of an endpoint must be the same on all nodes, and only the proxy's host uses
		// them.
		host := node
		if len(c.proxy.hosts) > 0 {
			host = c.proxy.hosts[0]
		}
		ownDirs := c.HostPaths(node, "\ndata_dir: /var/lib/baton\nrun_dir: /run/\n")
		return writeFile(c.configFile(node), []byte(c.HostPaths(host, string(text))+ownDirs), 0o600)
	})
}
