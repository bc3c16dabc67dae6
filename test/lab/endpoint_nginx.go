package lab

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"
)

// nginxStreamModule is the module that nginx needs to proxy TCP. nginx runs on the witness host,
// whose agent generates the upstream file and reloads nginx.

const nginxStreamModule = "/usr/lib/nginx/modules/ngx_stream_module.so"

type nginxEndpoint struct{ *Endpoints }

func (n nginxEndpoint) endpoint() Endpoint {
	r := Endpoint{
		Name: "nginx", Help: "an nginx on the witness host, whose upstream file the agent generates and reloads",
		needsWitness: true,
		requirements: []requirement{{file: "nginx", debianPackage: "nginx"}, {file: nginxStreamModule, debianPackage: "libnginx-mod-stream"}},
		clientTarget: n.prober.lookupByAddress(func() string { return n.DirectAddress(witnessName) }),
		redirect:     n.editUpstream,
	}

	r.configEntry = func() configSection {
		return configSection{"nodes": []string{witnessName}, "timeout": "5s", "nginx": configSection{
			"file": n.upstreamFile(), "upstream": "shop_primary", "pid_file": n.path(witnessName, "nginx.pid"),
			"check": n.command(r, "-t", "-q")}}
	}

	r.daemons = func() []daemon {
		return []daemon{{
			name: "nginx", host: witnessName, args: n.command(r),
			files: map[string]string{n.path(witnessName, "nginx.conf"): fmt.Sprintf(`load_module %s;
user root;
daemon off;
worker_processes 2;
worker_shutdown_timeout 5s;
pid %s;
error_log %s;
events { worker_connections 256; }
stream {
    include %s;
    server { listen %s:3306; proxy_pass shop_primary; proxy_connect_timeout 1s; }
}
`, nginxStreamModule, n.path(witnessName, "nginx.pid"), n.path(witnessName, "nginx-error.log"), n.upstreamFile(), n.address(witnessName))},
			prepare: func(context.Context) error {
				return writeIfMissing(n.upstreamFile(), "upstream shop_primary { server 127.0.0.1:1; }\n")
			},
			ready: func(ctx context.Context) error {
				conn, err := n.net.DialContext(ctx, witnessName, "tcp", n.address(witnessName)+":3306")
				if err != nil {
					return fmt.Errorf("connect to nginx: %w", err)
				}
				return conn.Close()
			},
		}}
	}

	return r
}

// command returns the nginx command line with the extra arguments appended.
func (n nginxEndpoint) command(r Endpoint, more ...string) []string {
	return append([]string{r.programPath("nginx"), "-c", n.path(witnessName, "nginx.conf"), "-e",
		n.path(witnessName, "nginx-error.log")}, more...)
}

func (n nginxEndpoint) upstreamFile() string { return n.path(witnessName, "upstream.conf") }

// editUpstream points nginx to another node and reloads it, as an operator would.
func (n nginxEndpoint) editUpstream(_ context.Context, to string) error {
	text := fmt.Sprintf("upstream shop_primary { server %s:%d; }\n", n.address(to), Port)
	if err := writeFile(n.upstreamFile(), []byte(text), 0o644); err != nil {
		return err
	}
	return n.signal(n.endpoint().daemons()[0].processName(), unix.SIGHUP)
}
