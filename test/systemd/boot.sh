# boot.sh DIRECTORY HOST IMAGE GROUP INIT: boots a host in the current network namespace and
# runs until the host stops. Its mounts are private and disappear when it exits.
set -e
dir=$1 host=$2 image=$3 group=$4 init=$5

mount -o loop,noatime "$dir/disk.img" "$dir/disk"
mkdir -p "$dir/disk/upper" "$dir/disk/work"

# Create a cgroup for this host. Otherwise, systemd on all hosts would share the machine's cgroup.
mount -t cgroup2 none "$dir/cgroup"
mkdir -p "$dir/cgroup/$group"
echo $$ >"$dir/cgroup/$group/cgroup.procs"

# With slave propagation, a host does not keep a file system busy after the machine unmounts it.
unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --propagation slave \
	sh -c "$init" init "$dir" "$host" "$image"
