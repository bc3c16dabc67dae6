node: lb1
cluster: edge
nodes:
  - {name: lb1, address: 10.0.0.21, server: {port: 81}}
  - {name: lb2, address: 10.0.0.22}
service:
  ports: [80, http, 0, 70000, 80, 8000-8010]
  checks:
    - {name: no-scheme, http: 127.0.0.1/health}
    - {name: ftp, http: "ftp://127.0.0.1/"}
    - {name: login, http: "http://admin:hunter2@127.0.0.1/"}
    - {name: port, http: "http://127.0.0.1:99999/"}
    - {name: host, http: "http://127.0.0.300/"}
    - {name: ipv6, http: "http://::1/health"}
    - {name: space, http: "http://127.0.0.1/a b"}
    - {name: vip, http: "http://10.0.0.60/health"}
    - {name: peer, tcp: "10.0.0.22:80"}
    - {name: jsonpath, http: "http://127.0.0.1/", json: $.db.status, equals: up}
    - {name: escape, http: "http://127.0.0.1/", json: /a~b, equals: up}
    - {name: no-value, http: "http://127.0.0.1/", json: /status}
    - {name: no-field, http: "http://127.0.0.1/", equals: up}
    - {name: status, http: "http://127.0.0.1/", status: 2xx}
    - {name: plain, http: "http://127.0.0.1/", tls: {ca: ca.crt}}
    - {name: both, http: "https://127.0.0.1/", tls: {ca: ca.crt, cert: c.crt}, insecure: true}
    - {name: no-host, tcp: 9000}
    - {name: no-port, tcp: 127.0.0.1}
    - {name: bad-port, tcp: "localhost:http"}
    - {name: tcp-status, tcp: "127.0.0.1:80", status: 200}
    - {name: one-word, command: [pidof nginx]}
    - {name: not-a-list, command: pidof nginx}
    - {name: relative, command: [./check.sh]}
    - {name: pipe, command: [ps, ax, "|", grep, nginx]}
    - {name: empty, command: []}
    - {name: nothing}
    - {name: two-kinds, http: "http://127.0.0.1/", tcp: "127.0.0.1:80"}
    - {name: limit, prometheus: {url: "http://10.0.0.9:9090", query: up}}
    - {name: query, prometheus: {below: 1}}
    - {name: times, tcp: "127.0.0.1:80", every: 2, timeout: 0s, fall: 0, rise: many}
    - {name: times, tcp: "127.0.0.1:80", interval: 2s}
    - {name: cpu, tcp: "127.0.0.1:80"}
    - {tcp: "127.0.0.1:80"}
server: {port: none, flavor: mysql}
durability: {mode: async}
readers: {addresses: [{address: 10.0.0.61}]}
preheat: {every: 1m}
rejoin: {acknowledged: reclone}
health: {locks: {above: 5}, cpu: {action: failover}}
addresses:
  - {address: 10.0.0.60, interface: eth0}
endpoints:
  - {name: sql, proxysql: {admins: ["10.0.0.9:6032"]}}
