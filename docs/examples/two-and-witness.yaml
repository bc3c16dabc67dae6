# The smallest possible cluster: two database servers and a witness on one LAN.
# The witness can be any small machine that fails independently of both servers.
node: db1
cluster: shop
nodes:
  - {name: db1, role: data, address: 10.77.0.11}
  - {name: db2, role: data, address: 10.77.0.12}
  - {name: w1, role: witness, address: 10.77.0.20}
server:
  password_file: agent.password
  replication: {password_file: repl.password}
  probe: {password_file: probe.password}
  start: [systemctl, start, mariadb]
addresses:
  - {address: 10.77.0.50, interface: eth0}
