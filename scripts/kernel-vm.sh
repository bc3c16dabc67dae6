#!/usr/bin/env bash
# Runs a program as root on one of Debian's kernels, in a QEMU guest without a network device.
# The CPU is emulated, so this also works in a virtual machine.
#
#   scripts/kernel-vm.sh unpack VERSION            download the kernel (5.10 or 6.1) into .cache
#   scripts/kernel-vm.sh run VERSION PROGRAM...    boot it, run the program, and exit with its status
#
# The guest sees this machine's files, but its changes are discarded. To run one test:
#
#   go test -tags integration -exec "$PWD/scripts/kernel-vm.sh run 6.1" ./internal/fence -run TestOpen
set -euo pipefail
export PATH=$PATH:/usr/sbin:/sbin

fail() {
	echo "kernel-vm: $1" >&2
	exit 2
}

version=${2:-}
case $version in
5.10) suite=bullseye ;;
6.1) suite=bookworm ;;
*) fail "unknown kernel version '$version'; use 5.10 or 6.1" ;;
esac
kernel=$(readlink -m "$(dirname "$0")/../.cache/linux-$version")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Downloads the kernel and BusyBox from this machine's Debian mirror, with separate package lists.
unpack() {
	local mirror package
	mkdir -p "$kernel" "$work/lists/partial"
	exec 9>"$kernel.lock"
	flock 9
	[[ ! -e $kernel/RELEASE ]] || return 0
	echo "kernel-vm: unpacking Linux $version from Debian $suite"
	cd "$work"
	# shellcheck disable=SC2016 # apt expands this variable
	mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Created-By: Packages' | sed -n 1p)
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror:-http://deb.debian.org/debian} $suite main" >sources.list
	local apt=(-o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$work/lists"
		-o Dir::State::Status=/dev/null -o Dir::Cache="$work" -o APT::Sandbox::User=root -o Acquire::Retries=3 -o Acquire::Languages=none)
	apt-get "${apt[@]}" -qq --error-on=any update
	package=$(apt-cache "${apt[@]}" depends linux-image-amd64 | awk '$1 == "Depends:" && $2 ~ /^linux-image/ { print $2 }')
	apt-get "${apt[@]}" -qq download "$package" busybox-static
	dpkg-deb -x linux-image-*.deb "$kernel"
	dpkg-deb -x busybox-static_*.deb "$kernel"
	depmod -b "$kernel" "${package#linux-image-}"
	echo "${package#linux-image-}" >"$kernel/RELEASE"
}

# build_initrd RELEASE PROGRAM...: writes an initial file system that mounts this machine's files
# and runs the program.
build_initrd() {
	local release=$1 root=$work/root modules
	shift
	mkdir -p "$root"/{dev,host,changes,guest}
	mapfile -t modules < <(modprobe -C /dev/null -d "$kernel" -S "$release" --show-depends -a \
		crc32c_generic virtio_pci virtio_blk virtio_rng virtio_console 9pnet_virtio 9p ext4 overlay |
		awk '$1 == "insmod" && !seen[$2]++ { print $2 }')
	cp "$kernel/bin/busybox" "${modules[@]}" "$root"

	cat >"$root/init" <<-INIT
		#!/busybox sh
		set -e
		for module in ${modules[*]##*/}; do /busybox insmod /\$module; done
		/busybox mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=262144 host /host
		/busybox mount -t tmpfs changes /changes
		/busybox mkdir -p /changes/work /changes/upper/vm
		/busybox cp /busybox /job /modprobe /changes/upper
		/busybox mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work root /guest
		exec /busybox switch_root /guest /bin/bash /job
	INIT
	# The kernel loads all other modules on demand, as on a real host.
	printf '#!/bin/sh\nexec /sbin/modprobe -d %s "$@"\n' "${kernel@Q}" >"$root/modprobe"
	cat >"$root/job" <<-JOB
		set -e
		$(declare -p PATH HOME "${!BATON_@}" "${!GO@}" "${!CGO_@}")
		/busybox mount -t proc proc /proc
		echo /modprobe >/proc/sys/kernel/modprobe
		/busybox mount -t sysfs sys /sys
		/busybox mount -t cgroup2 cgroup /sys/fs/cgroup
		/busybox mount -t devtmpfs dev /dev
		/busybox mkdir /dev/pts /dev/shm
		/busybox mount -t devpts pts /dev/pts
		/busybox mount -t tmpfs shm /dev/shm
		/busybox mount -t tmpfs -o mode=755 run /run
		/busybox mount -t ext4 /dev/vda /vm
		/busybox chmod 1777 /vm
		/busybox ln -s /proc/self/fd /dev/fd
		/busybox hostname localhost
		/busybox ip link set lo up
		/modprobe -a loop tun # without udev, nothing else creates their device files
		cd ${PWD@Q}
		TMPDIR=/vm ${*@Q} </dev/null 2>&1 | /busybox cat >/dev/vport*p1
		echo "kernel-vm: exit \${PIPESTATUS[0]}" >/dev/kmsg
		/busybox reboot -nf
	JOB
	chmod +x "$root"/{init,modprobe}
	(cd "$root" && find . | ./busybox cpio -o -H newc) >"$work/initrd"
}

run() {
	local release status
	release=$(cat "$kernel/RELEASE") || fail "Linux $version is missing; run: $0 unpack $version"
	build_initrd "$release" "$@"
	truncate -s 8G "$work/disk"
	mkfs.ext4 -q -E lazy_journal_init=1 "$work/disk"
	# Without norandmaps, QEMU would translate a program's code again each time that it starts.
	qemu-system-x86_64 -accel tcg,thread=multi -cpu Nehalem -smp 2 -m 3G -nodefaults -nic none -display none -no-reboot \
		-kernel "$kernel/boot/vmlinuz-$release" -initrd "$work/initrd" \
		-append 'console=ttyS0 loglevel=5 panic=-1 mitigations=off tsc=reliable no_timer_check cryptomgr.notests norandmaps init_on_alloc=0' \
		-serial "file:$work/console" -chardev file,id=output,path=/dev/stdout -device virtio-serial -device virtserialport,chardev=output \
		-drive "file=$work/disk,format=raw,if=virtio,cache=unsafe" -device virtio-rng-pci \
		-virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap | cat
	status=$(sed -n 's/.*kernel-vm: exit \([0-9]*\).*/\1/p' "$work/console")
	[[ -n $status ]] || fail "Linux $release stopped before $1 finished. Its console:"$'\n'"$(tail -n 60 "$work/console")"
	return "$status"
}

case $1 in
unpack) unpack ;;
run) run "${@:3}" ;;
*) fail "unknown command '$1'; use unpack or run" ;;
esac
