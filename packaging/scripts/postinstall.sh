#!/bin/sh
# Runs after the files are installed. It does not enable or start an agent. Every agent that is
# running, from an earlier package or a manual installation, is restarted in place with the new
# program. This causes no switchover.
#
# dpkg passes "configure" or an abort action. rpm passes the number of installed versions.
set -e

# agent_units prints the units in the given states that run an agent: one for each cluster.
agent_units() {
	systemctl list-units --plain --no-legend --full --state="$1" baton.service 'baton@*.service' 'baton-*.service' 2>/dev/null |
		while read -r unit _; do
			case $unit in
			baton.service) echo "$unit" ;;
			*) if systemctl show --property=ExecStart "$unit" | grep -Eq '/baton( [^;]*)? run '; then echo "$unit"; fi ;;
			esac
		done
}

# cluster_flag prints the flag that selects the cluster of a unit.
cluster_flag() {
	flag=$(systemctl show --property=ExecStart "$1" | sed -En 's/.* (--config|--cluster)[= ]([^ ]+).*/\1=\2/p')
	echo "${flag:---config=/etc/baton/baton.yaml}"
}

restart_agent() {
	flag=$(cluster_flag "$1")
	# Exit code 3 means a temporary obstacle, such as a switchover in progress, so retry.
	tries=15
	while :; do
		code=0
		output=$(baton restart "$flag" 2>&1) || code=$?
		tries=$((tries - 1))
		if [ "$code" -ne 3 ] || [ "$tries" -le 0 ]; then
			break
		fi
		sleep 1
	done

	name=${1%.service}
	case $code in
	0) echo "$name: $output" ;;
	1 | 5)
		cat >&2 <<-END
			$output
			$name: the new agent was started, but is not active in the cluster yet.
			  See: journalctl -u $name
		END
		;;
	*)
		cat >&2 <<-END
			$output
			$name: the previous version of the agent is STILL RUNNING. The cluster is not affected.
			  To replace it, fix the problem above and run: baton restart $flag
		END
		;;
	esac
}

systemctl daemon-reload >/dev/null 2>&1 || :
# Create the group whose members may view the cluster's status. Without it, only root can.
systemd-sysusers /usr/lib/sysusers.d/baton.conf >/dev/null 2>&1 || :

case "$1" in
configure | [1-9]*) ;;
*) exit 0 ;;
esac
for unit in $(agent_units active); do
	restart_agent "$unit"
done
