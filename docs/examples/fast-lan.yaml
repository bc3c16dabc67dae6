# Three servers on one stable LAN. Losing the primary's host causes an outage of about a second.
# db3 is used for backups and is never promoted; its server has a different port and socket.
node: db1
cluster: shop
profile: fast
nodes:
  - {name: db1, address: 10.77.0.11, prefer: 10}
  - {name: db2, address: 10.77.0.12}
  - name: db3
    address: 10.77.0.13
    never: true
    server: {port: 3307, socket: /run/mysqld/backup.sock}
server:
  version: "10.11"
  extra_port: 3399
  password_file: /etc/baton/agent.password
  replication: {password_file: /etc/baton/repl.password}
  probe: {password_file: /etc/baton/probe.password}
  start: [systemctl, start, mariadb]
addresses:
  - {address: 10.77.0.50, interface: eth0}
  - {address: "fd77::50", interface: eth0}
detection:
  # Clients connect through eth1; replication and the store use eth0.
  track:
    - {interface: eth1, gateway: 192.168.7.1}
