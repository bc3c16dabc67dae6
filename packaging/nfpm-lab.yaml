# The separate package for `baton lab`. See nfpm.yaml.

name: baton-lab
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: database
priority: optional
maintainer: The Baton authors
vendor: The Baton authors
homepage: https://github.com/baton-db/baton
license: Apache-2.0
umask: 0o022
description: |
  local MySQL and MariaDB clusters for failover tests
  Provides the "baton lab" commands. They create hosts from network namespaces,
  each with a real server and a Baton agent, run clients, and inject faults.
  Production database hosts do not need this package.

contents:
  - src: ${BUILT}/baton-lab
    expand: true
    dst: /usr/bin/baton-lab
    file_info: {mode: 0755}
  - src: dist/manual/lab/man1/*.gz
    dst: /usr/share/man/man1
    file_info: {mode: 0644}
  - src: LICENSE
    dst: /usr/share/doc/baton-lab/copyright
    file_info: {mode: 0644}

# Only suggested: to install them, apt would remove MySQL or upgrade MariaDB.
suggests:
  - mariadb-server
  - mariadb-backup

overrides:
  deb:
    depends:
      - baton (>= ${VERSION})
      - iproute2
      - nftables
    # Earlier baton packages contained these man pages.
    replaces:
      - baton (<< ${VERSION})
  rpm:
    depends:
      - baton >= ${VERSION}
      - iproute
      - nftables

rpm:
  group: Applications/Databases
  buildhost: localhost
