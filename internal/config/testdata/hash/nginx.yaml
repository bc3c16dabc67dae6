node: db1
cluster: shop
nodes:
  - {name: db1, address: 10.77.0.11}
  - {name: db2, address: 10.77.0.12}
  - {name: w1, address: 10.77.0.20, role: witness}
server:
  replication: {password_file: repl.password}
  probe: {password_file: probe.password}
endpoints:
  - name: proxy
    nodes: [w1]
    nginx: {file: /etc/nginx/baton/shop.conf, upstream: shop_primary}
