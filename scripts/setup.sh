#!/usr/bin/env bash
# Prepares a machine for a make target. Database servers are never installed: they are unpacked into
# .cache (see unpack.sh and install-server.sh).
#
# "demo" and "test" install nothing and need no root. They also unpack the tools that the machine
# lacks. The other targets install missing packages with apt-install.sh, and check the kernel.
# MySQL 5.7, 8.0 and 8.4, and Consul, are unpacked only if micromamba is available.
#
#   scripts/setup.sh build | test | test-system | test-browser | test-kernels | check-release
#   scripts/setup.sh demo | bench | bench-clients | bench-service | bench-sites [mariadb | mysql]
#   scripts/setup.sh demo mariadb haproxy     also unpack the program of a service demo
#   scripts/setup.sh demo mariadb '' 3        also unpack the name servers of the demo with three sites
#   scripts/setup.sh golangci-lint | actionlint     only unpack that linter
#   scripts/setup.sh mysql | mysql-8.4     only unpack Debian's MySQL, or 8.4
#   scripts/setup.sh mysql-8.0.19     only unpack the oldest supported MySQL 8.0, for make test-all
#   scripts/setup.sh moto     only unpack moto, for the full suite
#
# The Makefile puts .cache/mariadb-default/bin at the start of PATH, and .cache/tools/bin at its end.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/unpack.sh
source scripts/unpack.sh

target=${1:-demo}
flavor=${2:-mariadb}
demo_service=${3:-}
demo_sites=${4:-}
problems=()

add_problem() { problems+=("$1"); }

exit_on_problems() {
	((${#problems[@]} == 0)) && return
	printf 'setup: %s\n' "${problems[@]}" >&2
	exit 1
}

# --- Go ---------------------------------------------------------------------

check_go() {
	local want have
	want=$(awk '$1 == "go" { print $2; exit }' go.mod)
	if ! command -v go >/dev/null; then
		if [[ -x /usr/local/go/bin/go ]]; then
			add_problem "Go is in /usr/local/go/bin, which is not in PATH (sudo resets it); run: PATH=\$PATH:/usr/local/go/bin make $target"
		else
			add_problem "Go is not installed: install Go $want or newer, see https://go.dev/doc/install"
		fi
		return
	fi
	if ! have=$(go env GOVERSION 2>&1); then # an older Go tries to download the version in go.mod
		add_problem "Go cannot switch to version $want, which go.mod requires (${have//$'\n'/ }): see https://go.dev/doc/install"
		return
	fi
	have=${have#go}
	if [[ $(printf '%s\n%s\n' "$want" "${have%%[- ]*}" | sort -V | head -n1) != "$want" ]]; then
		add_problem "Go $have is too old: go.mod requires $want, see https://go.dev/doc/install"
	fi
}

download_modules() {
	local output
	output=$(go list -buildvcs=false -deps ./cmd/... 2>&1 >/dev/null) ||
		add_problem "cannot load the Go modules (${output##*$'\n'}): check the network, GOPROXY and the free disk space"
}

# --- packages -----------------------------------------------------------------

# Prints what the target needs, as PROGRAM:PACKAGE or /FILE:PACKAGE.
requirements() {
	echo ip:iproute2 ss:iproute2 nft:nftables sysctl:procps flock:util-linux ping:iputils-ping perl:perl-base
	case $target in
	test-system | test-browser)
		echo gcc:gcc /usr/include/stdlib.h:libc6-dev # for the race detector
		echo git:git mkfs.ext4:e2fsprogs shellcheck:shellcheck node:nodejs npm:npm
		;;&
	test-system)
		# Baton ignores PATH if it cannot find the SQL client beside the server, as in some labs.
		echo mariadb:mariadb-client-core
		echo /usr/lib/galera/libgalera_smm.so:galera-4 # Baton must refuse a server that loads it
		echo keepalived:keepalived etcd:etcd-server
		# This package contains ZooKeeper without its service and its graphical tools.
		echo java:default-jre-headless /usr/share/java/zookeeper.jar:libzookeeper-java
		# Debian allows only one mail server, so do not replace an existing one.
		[[ -e /usr/sbin/sendmail ]] || echo exim4:exim4-daemon-light
		echo named:bind9 knotd:knot unbound:unbound sqlite3:sqlite3
		echo pdns_server:pdns-server /usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql:pdns-backend-sqlite3
		echo haproxy:haproxy nginx:nginx /usr/lib/nginx/modules/ngx_stream_module.so:libnginx-mod-stream
		echo curl:curl /usr/bin/python3:python3 # for the service examples
		echo prometheus:prometheus promtool:prometheus
		echo rpm:rpm chromium:chromium
		echo sysbench:sysbench pt-table-checksum:percona-toolkit mydumper:mydumper
		echo vtysh:frr bird:bird2
		echo mmdebstrap:mmdebstrap nsenter:util-linux
		echo ansible-playbook:ansible-core ssh:openssh-client dbus-daemon:dbus-daemon
		;;
	test-kernels) echo qemu-system-x86_64:qemu-system-x86 depmod:kmod mkfs.ext4:e2fsprogs /usr/share/keyrings/debian-archive-keyring.gpg:debian-archive-keyring ;;
	check-release) echo jq:jq ;;
	bench-sites) echo named:bind9 unbound:unbound ;;
	test-browser) echo chromium:chromium haproxy:haproxy named:bind9 unbound:unbound ;;
	bench) echo keepalived:keepalived sysbench:sysbench pt-table-checksum:percona-toolkit ;;
	bench-service) echo haproxy:haproxy keepalived:keepalived ;;
	bench-clients) echo haproxy:haproxy unbound:unbound ;;
	esac
}

# is_present PROGRAM | /FILE
is_present() {
	if [[ $1 == /* ]]; then
		[[ -e $1 ]]
	else
		command -v "$1" >/dev/null
	fi
}

# Search only the machine's own programs. Only root has the sbin directories in PATH.
PATH=$(tr : '\n' <<<"$PATH" | grep -vE '/\.cache/(mariadb-default|tools)/bin$' | paste -sd: -):/usr/sbin:/sbin

install_missing() {
	local pair missing=()
	for pair in $(requirements); do
		is_present "${pair%%:*}" || missing+=("${pair##*:}")
	done
	((${#missing[@]} == 0)) || mapfile -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)
	scripts/apt-install.sh "${missing[@]}"
	for pair in $(requirements); do
		is_present "${pair%%:*}" || add_problem "the package ${pair##*:} is installed, but ${pair%%:*} is missing: reinstall the package"
	done
}

# --- programs of the machine's distribution -------------------------------------

# unpack_tool PACKAGE PROGRAM...: provides the programs in .cache/tools/bin, unless the machine has them.
unpack_tool() {
	local package=$1 program
	shift
	for program in "$@"; do
		is_present "$program" && continue
		unpack_programs "tools/$package" "$package" "$*" || return
		link_tool "$program" "../$package/bin/$program"
	done
}

# link_tool NAME TARGET
link_tool() {
	[[ ! -e .cache/tools/bin/$1 ]] || return 0
	mkdir -p .cache/tools/bin
	ln -sf "$2" ".cache/tools/bin/$1"
}

unpack_tools() {
	if ! { unpack_tool iproute2 ip ss && unpack_tool nftables nft && unpack_tool procps sysctl ps pgrep && unpack_tool iputils-ping ping; }; then
		echo "setup: WARNING: labs will lack network tools: $unpack_error" >&2
	fi
	[[ -z $demo_service ]] || unpack_tool haproxy haproxy || add_problem "$unpack_error"
	[[ -z $demo_sites ]] || { unpack_tool bind9 named && unpack_tool unbound unbound; } || add_problem "$unpack_error"
}

# Unpacks the MariaDB that the demo and most tests run. An installed one is the fallback.
unpack_default_mariadb() {
	[[ $flavor == mariadb ]] || return 0
	local pair programs=(mariadbd mariadb mariadb-{admin,backup,binlog,check,dump,install-db,upgrade} mbstream my_print_defaults resolveip)
	if unpack_programs mariadb-default "mariadb-server mariadb-backup" "${programs[*]}" adapt_mariadb; then
		# The legacy names are at the end of PATH, so that they do not hide an installed MySQL.
		for pair in mysqld:mariadbd mysql:mariadb mysqladmin:mariadb-admin mysqlbinlog:mariadb-binlog mysqldump:mariadb-dump mariabackup:mariadb-backup; do
			link_tool "${pair%:*}" "../../mariadb-default/bin/${pair#*:}"
		done
	elif [[ -n ${BATON_MARIADBD:-} ]] || { is_present mariadbd && is_present mariadb-install-db; }; then
		echo "setup: using ${BATON_MARIADBD:-$(command -v mariadbd)} (${unpack_error%: *})"
	elif ! is_present apt-get; then
		add_problem "MariaDB is missing, and unpacking it requires apt: add the bin and scripts directories of a MariaDB archive to PATH, or run make demo FLAVOR=mysql with mysqld or micromamba in PATH"
	else
		add_problem "$unpack_error"
	fi
}

# adapt_mariadb PREFIX: changes the default base directory, in which the server finds its plugins and
# messages. The server's command line stays as it is, because Baton reads it.
adapt_mariadb() {
	local basedir=$1/root/usr
	# mariadb-install-db would make the PAM helper setuid root.
	rm -rf "$basedir"/lib/mysql/plugin/auth_pam* "$1"/bin/{mariadbd,mariadb-install-db} &&
		printf '#!/bin/sh\nexport MY_BASEDIR_VERSION="%s"\nexec "%s/sbin/mariadbd" "$@"\n' "$basedir" "$basedir" >"$1/bin/mariadbd" &&
		printf '#!/bin/sh\nexec "%s/bin/mariadb-install-db" "$@" --basedir="%s"\n' "$basedir" "$basedir" >"$1/bin/mariadb-install-db" &&
		chmod 755 "$1"/bin/{mariadbd,mariadb-install-db} &&
		"$1/bin/mariadbd" --no-defaults --version
}

# --- other servers --------------------------------------------------------------

# Unpacks the MySQL and MySQL Router of Debian or Ubuntu, unless BATON_MYSQLD selects another server.
# The fallbacks are an installed server and, without apt, conda-forge's.
# If all fail, make test-system continues with a warning, unless BATON_REQUIRE lists mysql.
unpack_mysql() {
	[[ $target == test-system || $target == bench-clients || $flavor == mysql ]] || return 0
	[[ -n ${BATON_MYSQLD:-} ]] && return
	is_present apt-get && scripts/install-mysql.sh "$PWD/.cache/mysql" && return
	if is_present mysqld && [[ $(mysqld --no-defaults --version) != *MariaDB* ]]; then
		echo "setup: using $(command -v mysqld)"
		return
	fi
	! is_present apt-get && unpack_from_conda mysql "mysql 8.4.2" "mysqld --no-defaults" mysql-{server,client}=8.4.2 && return
	if [[ $flavor == mysql || " ${BATON_REQUIRE:-} " == *" mysql "* ]]; then
		add_problem "cannot unpack MySQL, which requires a network and apt or micromamba: set BATON_MYSQLD to the path of a mysqld"
	else
		echo "setup: WARNING: cannot unpack MySQL (see above); its tests will be skipped" >&2
	fi
}

# Unpacks the most widely used versions of MySQL. Debian no longer has them, so they come from
# conda-forge, which requires micromamba. A missing version is an error only if BATON_REQUIRE lists
# it, for example as mysql-8.4.
unpack_older_mysql() {
	local version series packages
	for version in 5.7.20 8.0.33 8.4.2; do
		series=mysql-${version%.*}
		[[ $target == test-system || $target == "$series" ]] || continue
		packages=("mysql-server=$version" "mysql-client=$version")
		[[ $series != mysql-5.7 ]] || packages=("mysql=$version")
		if unpack_from_conda "$series" "mysql $version" "mysqld --no-defaults" "${packages[@]}"; then
			[[ $series != mysql-5.7 ]] || adapt_mysql_57
			continue
		fi
		if [[ " ${BATON_REQUIRE:-} " == *" $series "* ]]; then
			add_problem "cannot unpack MySQL $version from conda-forge: check that micromamba is in PATH"
		else
			echo "setup: WARNING: cannot unpack MySQL $version from conda-forge (this requires micromamba); its tests will be skipped" >&2
		fi
	done
}

# Makes conda-forge's MySQL 5.7.20 usable for the tests.
adapt_mysql_57() (
	cd .cache/mysql-5.7
	flock 9
	[[ ! -e libexec/mysqld ]] || exit 0
	# This build looks for its messages and plugins in its base directory.
	ln -sf lib/plugin/{semisync_master,semisync_slave,auth_socket}.so share/mysql/english/errmsg.sys .
	mkdir -p libexec
	mv bin/mysqld libexec/
	cat >bin/mysqld <<-'SCRIPT'
		#!/bin/sh
		# Before 5.7.23, the thread that reads semi-sync acknowledgements releases its mutex for only
		# one microsecond, so connecting replicas starve on a busy host. Timer slack lengthens that pause.
		echo 5000000 >/proc/self/timerslack_ns
		exec "${0%/*}/../libexec/mysqld" "$@"
	SCRIPT
	chmod 755 bin/mysqld
) 9>.cache/mysql-5.7.lock

# Unpacks the oldest supported MySQL 8.0. Like 5.7.20, this build looks for its messages and plugins
# in its base directory.
unpack_oldest_mysql_8() (
	unpack_from_conda mysql-8.0.19 "mysql 8.0.19" "mysqld --no-defaults" mysql-server=8.0.19 mysql-client=8.0.19 &&
		cd .cache/mysql-8.0.19 && ln -sf lib/plugin/*.so share/mysql/english/errmsg.sys .
)

# Unpacks Consul from conda-forge, unless it is installed.
unpack_consul() {
	[[ $target == test-system ]] && ! is_present consul || return 0
	unpack_from_conda consul "consul 1.7.3" consul consul=1.7.3 ||
		echo "setup: WARNING: cannot unpack Consul from conda-forge (this requires micromamba); its tests will be skipped" >&2
}

# Unpacks the CDC library for which the manual gives settings.
unpack_cdc_library() {
	[[ $target == test-system && ! -d .cache/mysql-replication ]] || return 0
	python3 -m pip install --quiet --disable-pip-version-check --target .cache/mysql-replication mysql-replication==1.0.17 PyMySQL==1.2.4 ||
		echo "setup: WARNING: cannot unpack mysql-replication (this requires pip); its tests will be skipped" >&2
}

# Unpacks moto, an independent implementation of the AWS API, against which a lab runs the cloud guide.
unpack_moto() (
	local prefix=.cache/moto version=5.2.7
	mkdir -p .cache
	exec 9>"$prefix.lock"
	flock 9
	[[ $(cat "$prefix/VERSION" 2>/dev/null) != "$version" ]] || exit 0
	rm -rf "$prefix"
	python3 -m pip install --quiet --disable-pip-version-check --no-compile --no-warn-conflicts --target "$prefix" "moto[ec2]==$version" Flask==3.1.3 flask-cors==6.1.0 &&
		echo "$version" >"$prefix/VERSION"
)

# Unpacks the kernel headers of RHEL 8 and 9 from conda-forge, with which a test compares the code.
unpack_kernel_headers() {
	[[ $target == test-system ]] || return 0
	local version
	for version in 4.18 5.14; do
		unpack_from_conda "kernel-headers-$version" "kernel headers $version" "" "kernel-headers_linux-64=$version.0" ||
			echo "setup: WARNING: cannot unpack the headers of Linux $version from conda-forge (this requires micromamba); their test will be skipped" >&2
	done
}

# Compiles golangci-lint, because a binary cannot read the standard library of a newer Go than the
# one that built it.
unpack_golangci_lint() {
	local version=2.16.0 prefix=$PWD/.cache/golangci-lint label
	label="golangci-lint $version for $(go env GOVERSION | cut -d. -f1,2)"
	[[ $(cat "$prefix/VERSION" 2>/dev/null) != "$label" ]] || return 0
	echo "setup: compiling $label, which takes a few minutes once"
	GOTOOLCHAIN=$(go env GOVERSION | cut -d' ' -f1) GOBIN=$prefix/bin go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version"
	echo "$label" >"$prefix/VERSION"
}

# unpack_from_conda DIRECTORY VERSION COMMAND PACKAGE...: unpacks the packages into .cache/DIRECTORY,
# and checks that COMMAND --version runs, unless COMMAND is empty. It takes a lock, because several
# checkouts may share one .cache. The programs contain their installation path, so a moved directory
# is unpacked again.
unpack_from_conda() {
	local prefix version=$2 command
	prefix=$(readlink -m ".cache/$1")
	read -ra command <<<"$3"
	shift 3
	mkdir -p "${prefix%/*}"
	(
		flock 9
		[[ $(cat "$prefix/VERSION" 2>/dev/null) == "$version in $prefix" ]] && exit
		command -v micromamba >/dev/null || exit 1
		echo "setup: unpacking $version from conda-forge"
		rm -rf "$prefix"
		micromamba create -y -q -p "$prefix" --override-channels -c conda-forge "$@" >&2 &&
			{ ((${#command[@]} == 0)) || "$prefix/bin/${command[0]}" "${command[@]:1}" --version; } && echo "$version in $prefix" >"$prefix/VERSION"
	) 9>"$prefix.lock"
}

# Unpacks the MariaDB of Debian 13 as a second version to test, unless that is the default version or
# BATON_MARIADBD selects a server.
unpack_mariadb() {
	[[ $target == test-system && -z ${BATON_MARIADBD:-} ]] || return 0
	[[ $(PATH=.cache/mariadb-default/bin:$PATH mariadbd --no-defaults --version 2>/dev/null) != *" 11.8."* ]] || return 0
	scripts/install-server.sh mariadb "$PWD/.cache/mariadb" ||
		echo "setup: WARNING: cannot unpack MariaDB 11.8 (see above); its tests will be skipped" >&2
}

# unpack_newer SERVER NAME VERSION-OUTPUT: unpacks the HAProxy, FRR or PowerDNS of Debian 13, unless
# the installed one prints VERSION-OUTPUT. The versions differ: since 2.9, HAProxy applies a
# server's new address later, and FRR 10 does not start a session that lacks an address.
unpack_newer() {
	[[ $target == test-system ]] || return 0
	local installed
	installed=$({ haproxy -v; /usr/lib/frr/bgpd -v; pdnsutil --version; } 2>/dev/null || true)
	[[ $installed != *"$3"* ]] || return 0
	scripts/install-server.sh "$1" "$PWD/.cache/$1" ||
		echo "setup: WARNING: cannot unpack $2 (see above); its tests will be skipped" >&2
}

# Unpacks the DNS caches and the SSH server that test/recipes runs. Installing them would start
# services that change how this machine resolves names.
unpack_dns_caches() {
	[[ $target == test-system ]] || return 0
	local prefix package
	prefix=$(readlink -m .cache/dns-caches)
	mkdir -p "$prefix/packages"
	(
		flock 9
		[[ -e $prefix/complete ]] && exit
		cd "$prefix/packages" &&
			apt-get -qq download nscd systemd-resolved libsystemd-shared openssh-server libwrap0 2>/dev/null || exit
		for package in *.deb; do dpkg-deb -x "$package" "$prefix" || exit; done
		touch "$prefix/complete"
	) 9>"$prefix.lock" || echo "setup: WARNING: cannot unpack nscd and systemd-resolved; their test will be skipped" >&2
}

# The downloads run concurrently, because they mostly wait for a mirror.
unpack_servers() {
	unpack_mariadb &
	[[ -n ${BATON_HAPROXY:-} ]] || unpack_newer haproxy "HAProxy 3" "HAProxy version 3." &
	unpack_newer frr "FRR 10" "bgpd version 10." &
	unpack_newer pdns "PowerDNS 4.9" "pdnsutil 4.9." &
	unpack_older_mysql >/dev/null 2>&1 &
	unpack_dns_caches &
	unpack_mysql
	wait
	unpack_consul
	unpack_cdc_library
	unpack_kernel_headers
	unpack_older_mysql # again, to report the result of the background run
}

# --- kernel -------------------------------------------------------------------

probe=baton-setup-$$
probing=

in_probe() { ip netns exec "$probe" "$@"; }

check_kernel() {
	[[ $target == test-kernels ]] && return
	if ((EUID != 0)); then
		add_problem "root is required to create network namespaces"
		return
	fi
	((${#problems[@]} == 0)) || return 0 # the programs below may be missing
	if ! ip netns add "$probe" 2>/dev/null; then
		add_problem "the kernel or the container does not allow network namespaces (CONFIG_NET_NS, CAP_SYS_ADMIN)"
		return
	fi
	probing=yes
	local output
	if ! output=$(in_probe ip link set lo up 2>&1); then
		add_problem "cannot start a program in a network namespace (ip netns exec: ${output//$'\n'/ })"
		return
	fi
	if ! ip -n "$probe" link add p0 type veth peer name p1 2>/dev/null || ! ip -n "$probe" link add b0 type bridge 2>/dev/null; then
		add_problem "the kernel does not support veth or bridge devices (CONFIG_VETH, CONFIG_BRIDGE)"
	fi
	if ! in_probe nft -f - <<-'NFT' 2>/dev/null; then
		table inet probe {
			set lease { type inet_service; flags timeout; elements = { 3306 timeout 1s }; }
			chain in { type filter hook input priority 0; tcp dport @lease accept; tcp dport 3306 reject with tcp reset; }
		}
		table bridge probe { chain forward { type filter hook forward priority 0; }; }
	NFT
		add_problem "the kernel does not support nftables with set timeouts, reject and bridge tables (CONFIG_NF_TABLES, NFT_REJECT, NF_TABLES_BRIDGE)"
	fi
	if [[ $target == bench-sites ]] && ! ip -n "$probe" tuntap add dev t0 mode tun 2>/dev/null; then
		add_problem "the kernel or the container does not provide TUN devices (/dev/net/tun), which delay the packets between sites"
	fi
	check_socket_destruction
}

# Checks that the kernel can destroy sockets: opens a connection and destroys it with ss.
check_socket_destruction() {
	local destroyed
	# shellcheck disable=SC2016 # these are Perl variables
	destroyed=$(in_probe perl -MIO::Socket::INET -e '
		$l = IO::Socket::INET->new(Listen => 1, LocalAddr => "127.0.0.1", LocalPort => 3306) or die;
		$c = IO::Socket::INET->new(PeerAddr => "127.0.0.1", PeerPort => 3306) or die;
		print `ss -HtnK dst 127.0.0.1 dport = 3306 2>/dev/null`;' 2>/dev/null || true)
	[[ -n $destroyed ]] || add_problem "the kernel cannot destroy sockets (CONFIG_INET_DIAG_DESTROY): clients of a fenced server would hang"
}

clean_up() {
	finish_unpacking
	[[ -z $probing ]] || ip netns del "$probe"
}
trap clean_up EXIT

case $target in
build | check-release | demo | test | test-system | test-browser | test-kernels | bench | bench-clients | bench-service | bench-sites) ;;
golangci-lint)
	unpack_golangci_lint
	exit
	;;
actionlint)
	unpack_from_conda actionlint "actionlint 1.7.12" "" actionlint=1.7.12
	exit
	;;
moto)
	unpack_moto
	exit
	;;
mysql)
	flavor=mysql
	unpack_mysql
	exit_on_problems
	exit
	;;
mysql-8.4)
	BATON_REQUIRE=$target unpack_older_mysql
	exit_on_problems
	exit
	;;
mysql-8.0.19)
	unpack_oldest_mysql_8 ||
		echo "setup: WARNING: cannot unpack MySQL 8.0.19 from conda-forge (this requires micromamba); its tests will be skipped" >&2
	exit
	;;
*)
	echo "setup: unknown target $target; use build, check-release, demo, test, test-system, test-browser, test-kernels, bench, bench-clients, bench-service, bench-sites, golangci-lint, actionlint, moto, mysql, mysql-8.4 or mysql-8.0.19" >&2
	exit 2
	;;
esac
case $flavor in
mariadb | mysql) ;;
*)
	echo "setup: unknown flavor $flavor; use mariadb or mysql" >&2
	exit 2
	;;
esac
case $demo_service in
'' | haproxy) ;;
*)
	echo "setup: there is no demo of the service $demo_service; use SERVICE=haproxy, or omit SERVICE for the database demo" >&2
	exit 2
	;;
esac
if [[ -n $demo_sites && ($demo_sites != 3 || -n $demo_service) ]]; then
	echo "setup: the demo of a site loss needs SITES=3 and no SERVICE" >&2
	exit 2
fi
[[ $(uname -s) == Linux ]] || add_problem "Baton requires Linux, but this system is $(uname -s)"
[[ $target != test-kernels || $(uname -m) == x86_64 ]] || add_problem "the guests run the programs of this machine, so it must be x86_64, not $(uname -m)"
check_go
exit_on_problems
case $target in
build) ;;
demo | test)
	unpack_default_mariadb
	unpack_mysql
	exit_on_problems
	unpack_tools
	download_modules
	;;
*)
	install_missing
	check_kernel
	exit_on_problems # before the long downloads
	unpack_default_mariadb
	finish_unpacking
	unpack_servers
	;;
esac
exit_on_problems
echo "setup: ready for make $target"
