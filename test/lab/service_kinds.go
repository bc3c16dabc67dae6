package lab

import (
	"path/filepath"

	"golang.org/x/sys/unix"
)

// The programs that a service lab can run.
const (
	HAProxy = "haproxy"
	Nginx   = "nginx"
)

// A serviceKind describes how to run one program. Each runs as it does under systemd, with a master
// process and worker processes.
type serviceKind struct {
	defaultConfig string
	// args returns the arguments that keep the program in the foreground and its files in dir.
	args         func(dir, configFile string) []string
	reloadSignal unix.Signal
}

// serviceKinds holds the supported programs by name, which is also the name of the Debian package.
var serviceKinds = map[string]serviceKind{
	HAProxy: {
		defaultConfig: haproxyServiceConfig, reloadSignal: unix.SIGUSR2,
		args: func(_, configFile string) []string { return []string{"-W", "-db", "-f", configFile} },
	},
	Nginx: {
		defaultConfig: nginxServiceConfig, reloadSignal: unix.SIGHUP,
		args: func(dir, configFile string) []string {
			return []string{"-p", dir, "-c", configFile, "-e", filepath.Join(dir, "nginx-error.log"),
				"-g", "daemon off; pid " + filepath.Join(dir, "nginx.pid") + ";"}
		},
	},
}

const haproxyServiceConfig = `global
    nbthread 1
    maxconn 1000
defaults
    mode http
    timeout client 1h
frontend web
    bind :80
    bind :::80 v6only
{{- if .Healthy}}
    http-request return status 200 content-type application/json string '{"status": "healthy"}' if { path /health }
{{- else}}
    http-request return status 503 content-type application/json string '{"status": "failing"}' if { path /health }
{{- end}}
    http-request return status 200 content-type text/plain string {{.Node}}
`

const nginxServiceConfig = `user root;
worker_processes 1;
error_log {{.Dir}}/nginx-error.log;
events { worker_connections 1000; }
http {
    access_log off;
    client_body_temp_path tmp;
    proxy_temp_path tmp;
    fastcgi_temp_path tmp;
    uwsgi_temp_path tmp;
    scgi_temp_path tmp;
    keepalive_timeout 1h;
    server {
        listen 80;
        listen [::]:80;
        location = /health {
            default_type application/json;
            return {{if .Healthy}}200 '{"status": "healthy"}'{{else}}503 '{"status": "failing"}'{{end}};
        }
        location / { return 200 {{.Node}}; }
    }
}
`
