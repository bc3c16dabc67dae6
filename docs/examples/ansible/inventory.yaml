# Each host name is also the Baton node name. For a witness, set `baton_role: witness`.
baton:
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
  vars:
    ansible_user: root
    baton_cluster: shop
    baton_addresses: [10.0.0.50@eth0]
    baton_package: baton_amd64.deb # path on the Ansible control node
