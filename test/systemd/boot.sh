# boot.sh DIRECTORY HOST IMAGE GROUP INIT: boots a host in the network namespace that this
# runs in, and lasts as long as the host does. All mounts are its own and go with it.
set -e
dir=$1 host=$2 image=$3 group=$4 init=$5

mount -o loop,noatime "$dir/disk.img" "$dir/disk"
mkdir -p "$dir/disk/upper" "$dir/disk/work"

# A control group of its own: all hosts' systemds would share the machine's otherwise.
mount -t cgroup2 none "$dir/cgroup"
mkdir -p "$dir/cgroup/$group"
echo $$ >"$dir/cgroup/$group/cgroup.procs"

# Slaves, not private: no host keeps busy what the machine unmounts meanwhile.
unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --propagation slave \
	sh -c "$init" init "$dir" "$host" "$image"
