node: web1
cluster: web
nodes:
  - {name: web1, address: 10.77.0.31, prefer: 100}
  - {name: web2, address: 10.77.0.32, prefer: 90}
  - {name: px1, address: 10.77.0.30, role: witness}
service:
  ports: [8080]
  checks:
    - {name: health, http: "http://127.0.0.1:8080/health", json: /status, equals: healthy}
endpoints:
  - name: proxy
    nodes: [px1]
    nginx:
      file: /etc/nginx/baton/web.conf
      pid_file: /run/nginx.pid
      upstream: web
      backup: true
      weights: [web1=5, web2=3]
      max_fails: 2
      fail_timeout: 5s
