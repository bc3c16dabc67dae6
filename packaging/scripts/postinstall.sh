#!/bin/sh
# Runs after the files are installed. It does not enable or start the agent. If an agent is running,
# from an earlier package or a manual installation, it is restarted in place with the new program.
# This causes no switchover.
#
# dpkg passes "configure" or an abort action. rpm passes the number of installed versions.
set -e

systemctl daemon-reload >/dev/null 2>&1 || :
# Create the group whose members may view the cluster's status. Without it, only root can.
systemd-sysusers /usr/lib/sysusers.d/baton.conf >/dev/null 2>&1 || :

case "$1" in
configure | [1-9]*) ;;
*) exit 0 ;;
esac
systemctl is-active --quiet baton.service 2>/dev/null || exit 0

# Exit code 3 means a temporary obstacle, such as a switchover in progress, so retry.
tries=15
while :; do
	code=0
	output=$(baton restart 2>&1) || code=$?
	tries=$((tries - 1))
	if [ "$code" -ne 3 ] || [ "$tries" -le 0 ]; then
		break
	fi
	sleep 1
done

case $code in
0) echo "baton: $output" ;;
1 | 5)
	cat >&2 <<-END
		$output
		baton: the new agent was started, but is not active in the cluster yet.
		  See: journalctl -u baton
	END
	;;
*)
	cat >&2 <<-END
		$output
		baton: the previous version of the agent is STILL RUNNING. The cluster is not affected.
		  To replace it, fix the problem above and run: baton restart
	END
	;;
esac
