#!/usr/bin/python3
"""A minimal web service on port 8080, with a health check at /health."""

import json
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer


class Handler(BaseHTTPRequestHandler):
    wbufsize = -1  # one write for each response: nginx cannot retry a partial response

    def do_GET(self):
        if self.path == "/health":
            document = {"status": "healthy"}
        else:
            document = {"server": self.connection.getsockname()[0]}
        body = json.dumps(document).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


Server(("", 8080), Handler).serve_forever()
