#!/bin/sh
# Exits with status 0 if nginx is healthy. Baton shows the output of a failed run.
pid_file=/run/nginx.pid

# Workers keep the port open after their master process has died.
if ! kill -0 "$(cat "$pid_file")" 2>/dev/null; then
  echo "the nginx master process is not running"
  exit 1
fi
exec curl --silent --show-error --fail --noproxy '*' --max-time 2 --output /dev/null http://127.0.0.1/
