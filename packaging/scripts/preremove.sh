#!/bin/sh
# Runs before the files are removed. During an upgrade it stops nothing.
#
# dpkg passes "remove". rpm passes the number of versions that remain installed.
set -e

case $1 in
remove | 0) ;;
*) exit 0 ;;
esac

if systemctl is-active --quiet baton.service 2>/dev/null; then
	# Stopping the primary's agent causes a switchover, which requires a candidate.
	if baton check primary >/dev/null 2>&1 && ! output=$(baton switchover --dry-run 2>&1); then
		cat >&2 <<-END
			$output
			baton: this is the primary, and no replica can be promoted. Nothing was changed.
			  Fix that first. Or, to run this server without Baton, make sure that no other
			  server is the primary, run
			    systemctl stop baton && baton clean --open
			  and then remove the package again.
		END
		exit 1
	fi
	echo "baton: stopping the agent; a primary performs a switchover first"
	systemctl stop baton.service
fi

# Remove the network state that a crashed agent may have left behind.
if ! baton clean; then
	cat >&2 <<-END
		baton: the package was not removed, because it is needed to finish the cleanup. Make the
		  database server read-only or stop it, and remove the package again. Or, to accept writes
		  without Baton, make sure that no other server is the primary and run: baton clean --open
	END
	exit 1
fi
systemctl disable baton.service >/dev/null 2>&1 || :
