package lab

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"
)

// An nginx on the witness's host, whose agent renders its upstream and has it loaded.

const nginxStream = "/usr/lib/nginx/modules/ngx_stream_module.so"

type nginx struct{ *Endpoints }

func (n nginx) endpoint() Endpoint {
	r := Endpoint{
		Name: "nginx", Help: "an nginx on the witness's host, whose upstream is rendered and loaded",
		witness: true,
		needs:   []need{{file: "nginx", pack: "nginx"}, {file: nginxStream, pack: "libnginx-mod-stream"}},
		leads:   n.visitor.at(func() string { return n.DirectAddress(witnessName) }),
		meddle:  n.editUpstream,
	}

	r.entry = func() section {
		return section{"nodes": []string{witnessName}, "timeout": "5s", "nginx": section{
			"file": n.upstream(), "upstream": "shop_primary", "pid_file": n.path(witnessName, "nginx.pid"),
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
`, nginxStream, n.path(witnessName, "nginx.pid"), n.path(witnessName, "nginx-error.log"), n.upstream(), n.address(witnessName))},
			prepare: func(context.Context) error {
				return writeOnce(n.upstream(), "upstream shop_primary { server 127.0.0.1:1; }\n")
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

// command is its command.
func (n nginx) command(r Endpoint, more ...string) []string {
	return append([]string{r.program("nginx"), "-c", n.path(witnessName, "nginx.conf"), "-e",
		n.path(witnessName, "nginx-error.log")}, more...)
}

func (n nginx) upstream() string { return n.path(witnessName, "upstream.conf") }

// editUpstream has nginx lead to another node, as a person would who has it loaded, too.
func (n nginx) editUpstream(_ context.Context, to string) error {
	text := fmt.Sprintf("upstream shop_primary { server %s:%d; }\n", n.address(to), Port)
	if err := writeFile(n.upstream(), []byte(text), 0o644); err != nil {
		return err
	}
	return n.signal(n.endpoint().daemons()[0].recorded(), unix.SIGHUP)
}
