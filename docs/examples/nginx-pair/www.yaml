node: lb1
cluster: www
nodes:
  - {name: lb1, address: 10.77.0.21, prefer: 100}
  - {name: lb2, address: 10.77.0.22, prefer: 90}
  - {name: w1, address: 10.77.0.20, role: witness}
service:
  ports: [80]
  checks:
    - {name: nginx, command: [/usr/local/bin/check_nginx.sh], every: 1s, timeout: 3s, fall: 2, rise: 2}
addresses:
  - {address: 10.77.0.60, interface: eth0}
