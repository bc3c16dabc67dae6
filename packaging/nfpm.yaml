# The deb and rpm packages of baton. Format: https://nfpm.goreleaser.com/docs/configuration/
# `make packages` sets VERSION, ARCH, BUILT (the directory with the programs) and SOURCE_DATE_EPOCH.

name: baton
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
  automatic failover for MySQL and MariaDB
  Baton promotes a replica when the primary fails, and redirects the clients to
  it. It also performs switchovers without failed connection attempts. One agent
  runs on every node.

contents:
  - src: ${BUILT}/baton
    expand: true
    dst: /usr/bin/baton
    file_info: {mode: 0755}
  - src: packaging/systemd/baton.service
    dst: /usr/lib/systemd/system/baton.service
    file_info: {mode: 0644}
  - src: packaging/systemd/baton@.service
    dst: /usr/lib/systemd/system/baton@.service
    file_info: {mode: 0644}
  - src: packaging/systemd/sysusers.conf
    dst: /usr/lib/sysusers.d/baton.conf
    file_info: {mode: 0644}
  # All three drop-ins have the same file name, so a unit with several aliases loads only one.
  - src: packaging/systemd/server.conf
    dst: /usr/lib/systemd/system/mariadb.service.d/baton.conf
    file_info: {mode: 0644}
  - src: packaging/systemd/server.conf
    dst: /usr/lib/systemd/system/mysql.service.d/baton.conf
    file_info: {mode: 0644}
  - src: packaging/systemd/server.conf
    dst: /usr/lib/systemd/system/mysqld.service.d/baton.conf
    file_info: {mode: 0644}
  - src: packaging/firewalld/baton.xml
    dst: /usr/lib/firewalld/services/baton.xml
    file_info: {mode: 0644}
  - dst: /etc/baton
    type: dir
    file_info: {mode: 0755}

  - src: dist/manual/completion/bash
    dst: /usr/share/bash-completion/completions/baton
    file_info: {mode: 0644}
  - src: dist/manual/completion/zsh
    dst: /usr/share/zsh/vendor-completions/_baton
    packager: deb
    file_info: {mode: 0644}
  - src: dist/manual/completion/zsh
    dst: /usr/share/zsh/site-functions/_baton
    packager: rpm
    file_info: {mode: 0644}
  - src: dist/manual/completion/fish
    dst: /usr/share/fish/vendor_completions.d/baton.fish
    file_info: {mode: 0644}

  - src: dist/manual/man1/*.gz
    dst: /usr/share/man/man1
    file_info: {mode: 0644}
  - src: dist/manual/man5/*.gz
    dst: /usr/share/man/man5
    file_info: {mode: 0644}

  # Minimal installations omit /usr/share/doc, and a restore needs these scripts.
  - src: docs/examples/restore/*.sh
    dst: /usr/share/baton
    file_info: {mode: 0755}

  - src: dist/manual/doc
    dst: /usr/share/doc/baton
    type: tree
  - src: LICENSE
    dst: /usr/share/doc/baton/copyright
    file_info: {mode: 0644}

scripts:
  postinstall: packaging/scripts/postinstall.sh
  preremove: packaging/scripts/preremove.sh
  postremove: packaging/scripts/postremove.sh

# A witness does not need nftables. mariadb-backup, which reclones a MariaDB server, is only suggested:
# to install it, apt would remove MySQL or upgrade MariaDB.
recommends:
  - nftables
suggests:
  - mariadb-backup

rpm:
  group: Applications/Databases
  buildhost: localhost
