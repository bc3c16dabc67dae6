#!/usr/bin/env bash
# apt-install.sh [--dry-run] PACKAGE...: installs Debian packages. No other script does.
#
# It simulates the installation first, and refuses if apt would remove any package, or change a
# database server or client. No service is started, restarted or enabled. With --dry-run, it stops
# after the simulation, uses the existing package lists, and needs no root.
set -euo pipefail
export LC_ALL=C PATH=$PATH:/usr/sbin:/sbin DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1

# On a new machine, the first automatic upgrades may still hold the lock.
apt=(apt-get -qq -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3)
install=("${apt[@]}" install --no-install-recommends)

die() {
	echo "setup: $1" >&2
	exit 1
}

has_mysql_server() {
	dpkg-query -W -f '${db:Status-Status} ${Package}\n' |
		grep -E '^installed (mysql|percona)-(.*-)?server(-[0-9.]+)?$' >/dev/null
}

# check_plan PACKAGE...: exits unless apt's plan is harmless.
check_plan() {
	local database='^(lib)?(mysql|mariadb|percona-?(server|xtra)|galera)'
	local plan action package version planned=' ' harm=
	plan=$("${install[@]}" --simulate "$@" 2>&1) || die "apt-get cannot install $*: ${plan##*$'\n'}"
	while read -r action package version _; do
		case $action in
		Remv | Purg) harm+=", remove $package" ;;
		Inst)
			planned+="$package "
			if [[ $package =~ $database && $version == \[* ]]; then # the installed version is in brackets
				harm+=", upgrade $package"
			elif [[ $package == mariadb-common ]] && has_mysql_server; then
				harm+=", replace MySQL's my.cnf with that of $package"
			fi
			;;
		Conf) # apt also finishes interrupted installations, which restarts their servers
			[[ ! $package =~ $database || $planned == *" $package "* ]] || harm+=", configure $package"
			;;
		esac
	done <<<"$plan"
	[[ -z $harm ]] || die "nothing was installed, because apt would ${harm#, }: use a machine without a database, or install these packages yourself: $*"
}

# services PACKAGE...: prints the services that the packages install.
services() {
	local package
	for package in "$@"; do
		case $package in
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

if [[ ${1:-} == --dry-run ]]; then
	check_plan "${@:2}"
	exit
fi
((EUID != 0)) || unblock_service_starts # a killed run may have left its policy
(($# > 0)) || exit 0
command -v apt-get >/dev/null || die "apt-get is not available: install the equivalents of these Debian packages: $*"
((EUID == 0)) || die "root is required to install the missing packages: $*"

echo "setup: installing $*"
"${apt[@]}" update || die "apt-get update failed (see above): check the network and apt's sources"
check_plan "$@"
trap unblock_service_starts EXIT
block_service_starts
# A package's script may read standard input, so do not pass ours.
if ! output=$("${install[@]}" -y --no-remove "$@" </dev/null 2>&1); then
	echo "$output" >&2
	die "apt-get cannot install $* (see above)"
fi
for service in $(services "$@"); do
	disable_service "$service"
done
