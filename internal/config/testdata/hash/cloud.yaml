node: db1
cluster: shop
nodes:
  - {name: db1, address: 10.77.0.11}
  - {name: db2, address: 10.77.0.12}
  - {name: w1, role: witness, address: 10.77.0.20}
server:
  replication: {password_file: repl.password}
  probe: {password_file: probe.password}
endpoints:
  - name: default-check
    cloudflare: {name: db.example.org, zone: 023e105f4ecef8ad9ca31a8372d0c353, keys_file: cloudflare.token}
  - name: empty-check
    check:
    route53: {name: db.example.com, zone: Z0123456789ABCDEFGHIJ, keys_file: aws.keys}
  - name: explicit-check
    check: 20m
    alidns: {name: db.example.net, zone: example.net, keys_file: aliyun.keys}
  - name: public
    aws_eip: {id: eipalloc-0123456789abcdef0, to: [db1=i-0aaaaaaaaaaaaaaaa, db2=i-0bbbbbbbbbbbbbbbb], region: eu-central-1, keys_file: aws.keys}
  - name: app
    consul: {urls: ["http://127.0.0.1:8500"], key: services/shop/primary}
