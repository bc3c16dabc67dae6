#!/bin/bash
# container-image.sh FLAVOR DIRECTORY MYSQL: builds DIRECTORY/image.tar, a root file system with the
# paths, the user and the option files of the official mysql or mariadb image. MySQL comes from the
# directory MYSQL, MariaDB from .cache, and everything else from this machine.
set -euo pipefail
flavor=$1 root=$2/root mysql=$(realpath -m "$3")
PATH=$PATH:/usr/sbin
# The image gets only the distribution's libraries, but ld.so.conf may prefer those of a newer compiler.
LD_LIBRARY_PATH=$(printf '%s\n' /usr/lib/*-linux-gnu | paste -sd: -)
export LD_LIBRARY_PATH

# add_programs DIRECTORY NAME...: copies programs, and the system libraries that they need.
add_programs() {
	local name path
	for name in "${@:2}"; do
		path=$(type -P "$name")
		cp "$path" "$root$1/"
		{ ldd "$path" 2>/dev/null || true; } | awk '{ for (i = 1; i <= NF; i++) if ($i ~ "^(/usr)?/lib") print $i }' |
			xargs -r cp -uL --parents -t "$root"
	done
}

mkdir -p "$root"/{usr/{bin,sbin,lib,share,local/bin},etc/mysql/conf.d,run,var/lib}
install -d -m 1777 "$root/tmp"
install -d -m 1777 -o 999 -g 999 "$root"/{run/mysqld,var/lib/mysql}
ln -s usr/bin "$root/bin"
ln -s /run "$root/var/run"
printf '%s\n' root:x:0:0::/root:/bin/sh mysql:x:999:999::/var/lib/mysql:/bin/sh >"$root/etc/passwd"
printf '%s\n' root:x:0: mysql:x:999: >"$root/etc/group"
install "$(dirname "$0")/container-entrypoint.sh" "$root/usr/local/bin/docker-entrypoint.sh"
add_programs /usr/bin bash cat chown rm setpriv sleep

if [ "$flavor" = mysql ]; then
	ln -s bash "$root/usr/bin/sh"
	add_programs /usr/sbin "$mysql/bin/mysqld"
	add_programs /usr/bin "$mysql/bin/mysql" # the official image has no mysqlbinlog
	cp -a "$mysql"/lib/{*.so*,plugin} "$root/usr/lib/"
	cp -a "$mysql/share/mysql" "$root/usr/share/"
	ln -s ../lib "$root/usr/local/lib"
	install -d -m 750 -o 999 -g 999 "$root/var/lib/mysql-files"
	printf '%s\n' '[mysqld]' host-cache-size=0 skip-name-resolve datadir=/var/lib/mysql socket=/var/run/mysqld/mysqld.sock \
		secure-file-priv=/var/lib/mysql-files user=mysql pid-file=/var/run/mysqld/mysqld.pid \
		'[client]' socket=/var/run/mysqld/mysqld.sock '!includedir /etc/mysql/conf.d/' >"$root/etc/my.cnf"
else
	ln -s dash "$root/usr/bin/sh"
	mariadb=$(realpath -e "$(dirname "$0")/../../../../.cache/mariadb-default/root")
	PATH=$mariadb/usr/sbin:$mariadb/usr/bin:$PATH
	find "$mariadb" -regex '.*-linux-gnu/lib[^/]*\.so[.0-9]*' -exec cp -a -t "$root/usr/lib" {} +
	add_programs /usr/sbin mariadbd
	add_programs /usr/bin mariadb{,-binlog,-backup,-install-db} mbstream my_print_defaults resolveip dash sed mkdir chmod dirname uname
	for messages in "$mariadb"/usr/share/m*/english; do cp -a "${messages%/*}" "$root/usr/share/"; done
	mkdir -p "$root"/{etc/mysql/mariadb.conf.d,usr/lib/mysql/plugin}
	ln -s /etc/mysql/mariadb.cnf "$root/etc/mysql/my.cnf"
	printf '%s\n' '[client-server]' socket=/run/mysqld/mysqld.sock \
		'!includedir /etc/mysql/mariadb.conf.d/' '!includedir /etc/mysql/conf.d/' >"$root/etc/mysql/mariadb.cnf"
	printf '%s\n' '[mariadbd]' host-cache-size=0 skip-name-resolve pid-file=/run/mysqld/mysqld.pid basedir=/usr \
		>"$root/etc/mysql/mariadb.conf.d/50-server.cnf"
fi
tar -cf "$2/image.tar" --numeric-owner -C "$root" .
