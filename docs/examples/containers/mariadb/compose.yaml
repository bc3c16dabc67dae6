# A MariaDB server for Baton, which runs on the host. See docs/start/containers.md.
services:
  db:
    image: docker.io/library/mariadb:10.11
    container_name: db
    network_mode: host
    restart: unless-stopped
    stop_grace_period: 10m
    environment:
      MARIADB_ROOT_PASSWORD_FILE: /run/root-password
    volumes:
      # These directories must have the same path on the host and in the container.
      - /var/lib/mysql:/var/lib/mysql
      - /run/mysqld:/run/mysqld
      - /etc/mysql/conf.d:/etc/mysql/conf.d:ro
      - ./root-password:/run/root-password:ro
