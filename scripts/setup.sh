#!/usr/bin/env bash
# Prepares a machine for a make target: installs the missing packages, and checks the
# requirements that cannot be installed.
#
# It changes nothing else. Services from newly installed packages are neither started nor enabled,
# and existing services are not touched. MySQL and additional versions of MariaDB, HAProxy, FRR and
# PowerDNS are unpacked into .cache instead of being installed (see install-server.sh). MySQL 5.7,
# 8.0 and 8.4, and Consul, are unpacked only if micromamba is available.
#
#   scripts/setup.sh build | test | test-system | test-browser | test-kernels | check-release
#   scripts/setup.sh demo | bench | bench-clients | bench-service | bench-sites [mariadb | mysql]
#   scripts/setup.sh demo mariadb haproxy     also install the program of a service demo
#   scripts/setup.sh demo mariadb '' 3        also install the name servers of the demo with three sites
#   scripts/setup.sh golangci-lint | actionlint     only unpack that linter
#   scripts/setup.sh mysql     only unpack MySQL
#   scripts/setup.sh mysql-8.0.19     only unpack the oldest supported MySQL 8.0, for make test-all
#
# "test" also succeeds without root. It then lists what is missing, and those tests are skipped.
set -euo pipefail
cd "$(dirname "$0")/.."

target=${1:-demo}
flavor=${2:-mariadb}
demo_service=${3:-}
demo_sites=${4:-}
problems=()

add_problem() { problems+=("$1"); }

# needs_root MESSAGE: reports something that only root can do. make test continues without it.
needs_root() {
	if [[ $target == test ]]; then
		echo "setup: $1. Some tests will be skipped; the summary lists them." >&2
	else
		add_problem "$1"
	fi
}

exit_on_problems() {
	((${#problems[@]} == 0)) && return
	printf 'setup: this machine cannot run "make %s":\n' "$target" >&2
	printf '  - %s\n' "${problems[@]}" >&2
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

# --- packages -----------------------------------------------------------------

# Prints what the target needs, as PROGRAM:PACKAGE or /FILE:PACKAGE.
requirements() {
	[[ $target == build ]] && return
	echo ip:iproute2 ss:iproute2 nft:nftables sysctl:procps flock:util-linux ping:iputils-ping perl:perl-base
	if [[ $flavor == mariadb ]]; then
		echo mariadbd:mariadb-server mariadb-install-db:mariadb-server mariadb-backup:mariadb-backup
	fi
	case $target in
	test | test-system | test-browser)
		echo gcc:gcc /usr/include/stdlib.h:libc6-dev # for the race detector
		echo git:git mkfs.ext4:e2fsprogs shellcheck:shellcheck node:nodejs npm:npm
		;;&
	test-system)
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
	demo)
		[[ -z $demo_service ]] || echo haproxy:haproxy
		[[ -z $demo_sites ]] || echo named:bind9 unbound:unbound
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

# Only root has the sbin directories in PATH.
export PATH=$PATH:/usr/sbin:/sbin

# services PACKAGE...: prints the services that the packages install.
services() {
	local package
	for package in "$@"; do
		case $package in
		mariadb-server) echo mariadb ;;
		keepalived) echo keepalived ;;
		etcd-server) echo etcd ;;
		exim4-daemon-light) echo exim4 ;;
		bind9) echo named ;;
		knot) echo knot ;;
		pdns-server) echo pdns ;;
		unbound) echo unbound ;;
		haproxy) echo haproxy ;;
		nginx) echo nginx ;;
		prometheus) echo prometheus ;;
		frr) echo frr ;;
		bird2) echo bird ;;
		esac
	done
}

install_missing() {
	local pair missing=()
	for pair in $(requirements); do
		is_present "${pair%%:*}" || missing+=("${pair##*:}")
	done
	((${#missing[@]} == 0)) && return
	mapfile -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)
	if ((EUID != 0)); then
		needs_root "root is required to install the missing packages: ${missing[*]}"
		return
	fi
	if ! command -v apt-get >/dev/null; then
		add_problem "apt-get is not available; install the equivalents of these Debian packages: ${missing[*]}"
		return
	fi
	echo "setup: installing ${missing[*]}"
	block_service_starts
	# On a new machine, the first automatic upgrades may still hold the lock.
	local apt=(apt-get -qq -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3)
	export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
	if ! "${apt[@]}" update; then
		add_problem "apt-get update failed (see above)"
		return
	fi
	# A package's script may read standard input, so do not pass ours.
	if ! "${apt[@]}" install -y --no-install-recommends "${missing[@]}" </dev/null >"$apt_log" 2>&1; then
		cat "$apt_log" >&2
		add_problem "apt-get cannot install ${missing[*]} (see above)"
		return
	fi
	local service
	for service in $(services "${missing[@]}"); do
		disable_service "$service"
	done
	unblock_service_starts
	for pair in $(requirements); do
		is_present "${pair%%:*}" || add_problem "the package ${pair##*:} is installed, but ${pair%%:*} is missing: reinstall the package"
	done
}

# Debian packages run this script to find out whether they may start a service.
policy=/usr/sbin/policy-rc.d
starts_blocked=

# Prevents packages from starting services, unless the machine already has a policy.
block_service_starts() {
	[[ -e $policy ]] && return
	starts_blocked=yes
	printf '#!/bin/sh\n# %s\nexit 101\n' "$policy_mark" >"$policy"
	chmod 755 "$policy"
}

# Identifies a policy that this script wrote. Do not change the text: it also finds a policy that an
# interrupted run of an earlier version left behind.
policy_mark="made by baton's scripts/setup.sh"

unblock_service_starts() {
	if grep -qs "$policy_mark" "$policy"; then
		rm -f "$policy"
	fi
}

# A lab starts its own servers. A server that the system starts, now or at the next boot, could
# interfere with them.
disable_service() {
	update-rc.d "$1" disable >/dev/null 2>&1 || true
	# Check the status only if the machine's own policy may have allowed the start, because some
	# services always report that they are running.
	if [[ -z $starts_blocked ]] && service "$1" status >/dev/null 2>&1; then
		echo "setup: stopping $1, which the installation started"
		service "$1" stop
	fi
	echo "setup: the service $1 was installed but is disabled (to use it: update-rc.d $1 enable; service $1 start)"
}

# --- other servers --------------------------------------------------------------

# Unpacks Debian's MySQL and MySQL Router, unless BATON_MYSQLD selects another server. If that
# fails, make test-system continues with a warning, unless BATON_REQUIRE lists mysql.
unpack_mysql() {
	[[ $target == test-system || $target == bench-clients || $flavor == mysql ]] || return 0
	[[ -n ${BATON_MYSQLD:-} ]] && return
	scripts/install-mysql.sh "$PWD/.cache/mysql" && return
	if [[ $flavor == mysql || " ${BATON_REQUIRE:-} " == *" mysql "* ]]; then
		add_problem "cannot unpack MySQL (see above): set BATON_MYSQLD to the path of a mysqld"
	else
		echo "setup: WARNING: cannot unpack MySQL (see above); its tests will be skipped" >&2
	fi
}

# Unpacks the most widely used versions of MySQL. Debian no longer has them, so they come from
# conda-forge, which requires micromamba. A missing version is an error only if BATON_REQUIRE lists
# it, for example as mysql-8.4.
unpack_older_mysql() {
	[[ $target == test-system ]] || return 0
	local version series packages
	for version in 5.7.20 8.0.33 8.4.2; do
		series=mysql-${version%.*}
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

# Unpacks the kernel headers of RHEL 8 and 9 from conda-forge, with which a test compares the code.
unpack_kernel_headers() {
	[[ $target == test-system ]] || return 0
	local version
	for version in 4.18 5.14; do
		unpack_from_conda "kernel-headers-$version" "kernel headers $version" "" "kernel-headers_linux-64=$version.0" ||
			echo "setup: WARNING: cannot unpack the headers of Linux $version from conda-forge (this requires micromamba); their test will be skipped" >&2
	done
}

# Unpacks golangci-lint. conda-forge's binary saves minutes of compiling, but it cannot read the
# standard library of a newer Go than the one that built it.
unpack_golangci_lint() {
	local version=2.12.2 built_with=go1.26 prefix=$PWD/.cache/golangci-lint series label
	series=$(go env GOVERSION | cut -d. -f1,2)
	label="golangci-lint $version for $series"
	[[ $(cat "$prefix/VERSION" 2>/dev/null) != "$label" ]] || return 0
	[[ $series == "$built_with" ]] && unpack_from_conda golangci-lint "$label" "" "golangci-lint=$version" && return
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

# Unpacks the MariaDB of Debian 13 as a second version to test, unless that version is installed or
# BATON_MARIADBD selects a server.
unpack_mariadb() {
	[[ $target == test-system && -z ${BATON_MARIADBD:-} ]] || return 0
	[[ $(mariadbd --no-defaults --version 2>/dev/null) != *" 11.8."* ]] || return 0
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
	unpack_kernel_headers
	unpack_older_mysql # again, to report the result of the background run
}

# --- kernel -------------------------------------------------------------------

probe=baton-setup-$$
probing=

in_probe() { ip netns exec "$probe" "$@"; }

check_kernel() {
	[[ $target == build || $target == test-kernels ]] && return
	if ((EUID != 0)); then
		needs_root "root is required to create network namespaces"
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
	if [[ -n $demo_sites || $target == bench-sites ]] && ! ip -n "$probe" tuntap add dev t0 mode tun 2>/dev/null; then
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

apt_log=$(mktemp)

clean_up() {
	unblock_service_starts
	rm -f "$apt_log"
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
mysql)
	flavor=mysql
	unpack_mysql
	exit_on_problems
	exit
	;;
mysql-8.0.19)
	unpack_oldest_mysql_8 ||
		echo "setup: WARNING: cannot unpack MySQL 8.0.19 from conda-forge (this requires micromamba); its tests will be skipped" >&2
	exit
	;;
*)
	echo "setup: unknown target $target; use build, check-release, demo, test, test-system, test-browser, test-kernels, bench, bench-clients, bench-service, bench-sites, golangci-lint, actionlint, mysql or mysql-8.0.19" >&2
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
install_missing
check_kernel
exit_on_problems # before the long downloads
unpack_servers
exit_on_problems
echo "setup: ready for make $target"
