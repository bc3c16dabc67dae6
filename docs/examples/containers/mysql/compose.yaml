# A MySQL server for Baton, which runs on the host. See docs/start/containers.md.
services:
  db:
    image: docker.io/library/mysql:8.4
    container_name: db
    network_mode: host
    restart: unless-stopped
    stop_grace_period: 10m
    environment:
      MYSQL_ROOT_PASSWORD_FILE: /run/root-password
    volumes:
      # These directories must have the same path on the host and in the container.
      - /var/lib/mysql:/var/lib/mysql
      - /run/mysqld:/run/mysqld
      - /etc/mysql/conf.d:/etc/mysql/conf.d:ro
      - ./root-password:/run/root-password:ro
      # The image lacks this program, which a rewind needs.
      - ./mysqlbinlog:/usr/local/bin/mysqlbinlog:ro
