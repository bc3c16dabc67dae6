# shellcheck shell=bash
# Functions for setup.sh that unpack programs of the machine's own distribution into .cache. They
# need no root, and change neither the installed packages nor apt's package lists.
#
# The programs use the machine's dynamic loader and C library, so their processes look like those of
# installed programs. install-server.sh unpacks the programs of other releases.

unpack_error= # why unpack_programs failed, as "cause: remedy"
unpack_work=  # the temporary directory, while this process holds the lock

# unpack_programs DIRECTORY PACKAGES PROGRAMS [ADAPT]: unpacks the packages and their libraries into
# .cache/DIRECTORY/root, links the programs into .cache/DIRECTORY/bin, and calls ADAPT with that prefix.
# VERSION is written last and contains the path, so an incomplete or moved directory is unpacked again.
unpack_programs() {
	local prefix label packages programs
	prefix=$(readlink -m ".cache/$1")
	label="$3 of $(grep -s ^PRETTY_NAME= /etc/os-release | cut -d= -f2) in $prefix"
	read -ra packages <<<"$2"
	read -ra programs <<<"$3"
	grep -qsxF "$label" "$prefix/VERSION" && return
	command -v apt-get >/dev/null || fail_unpacking "cannot unpack $2 without apt: install it with the package manager" || return
	lock_cache || return
	grep -qsxF "$label" "$prefix/VERSION" && return # another process had the lock

	rm -rf "$prefix"
	check_free_space || return
	echo "setup: unpacking $2 into .cache/$1"
	if { prepare_apt && extract_packages "$prefix/root" "${packages[@]}" && link_programs "$prefix" "${programs[@]}" &&
		"${4:-true}" "$prefix" && echo "$label" >"$prefix/VERSION"; } >"$unpack_work/log" 2>&1; then
		return
	fi
	rm -rf "$prefix"
	local cause
	cause=$(grep -Em1 '^E: Failed to fetch|No space left' "$unpack_work/log" || tail -n1 "$unpack_work/log")
	fail_unpacking "cannot unpack $2 (${cause#[EW]: }): check the network, apt's sources and the free disk space"
}

fail_unpacking() {
	# shellcheck disable=SC2034 # setup.sh reads it
	unpack_error=$1
	return 1
}

# Takes the lock, because several checkouts may share one .cache, and removes what a killed run left.
lock_cache() {
	[[ -z $unpack_work ]] || return 0
	local cache
	cache=$(readlink -m .cache)
	if [[ $cache == *[[:space:]:\;\"\'\`\$\\*?]* ]]; then
		fail_unpacking "the servers cannot run from '$cache': move the checkout to a path without spaces and special characters"
		return
	fi
	if ! { mkdir -p "$cache" && touch "$cache/unpack.lock"; } 2>/dev/null; then
		fail_unpacking "cannot write to $cache: check the free disk space, and that its files belong to this user"
		return
	fi
	exec 8>"$cache/unpack.lock"
	flock -n 8 || { echo "setup: waiting for the process that holds $cache/unpack.lock" && flock 8; }
	unpack_work=$cache/unpack.tmp
	rm -rf "$unpack_work"
	mkdir -p "$unpack_work/lists/partial"
}

# Removes the temporary files and releases the lock.
finish_unpacking() {
	[[ -n $unpack_work ]] || return 0
	rm -rf "$unpack_work"
	unpack_work=
	exec 8>&-
}

check_free_space() {
	local free needed=500 # MiB for the package lists and MariaDB
	free=$(df -Pm .cache/ | awk 'NR == 2 { print $4 }')
	((free >= needed)) || fail_unpacking "only $free MiB are free in $PWD/.cache: make room for $needed MiB"
}

private_apt() { LC_ALL=C "$1" -c "$unpack_work/apt.conf" "${@:2}"; }

# Downloads the package lists of the machine's sources, and patchelf.
prepare_apt() {
	[[ ! -x $unpack_work/usr/bin/patchelf ]] || return 0
	cat >"$unpack_work/apt.conf" <<-CONF
		#clear APT::Update;
		Dir::State::Lists "$unpack_work/lists";
		Dir::State::status "/dev/null";
		Dir::Cache "$unpack_work";
		Dir::Cache::pkgcache "pkgcache.bin";
		Dir::Cache::srcpkgcache "";
		APT::Sandbox::User "root";
		Acquire::Languages "none";
		Acquire::GzipIndexes "false";
		Acquire::IndexTargets::deb::DEP-11::DefaultEnabled "false";
		Acquire::Retries "3";
		Acquire::http::Timeout "30";
	CONF
	# An unreachable source is an error only if the packages come from it.
	private_apt apt-get -qq update >"$unpack_work/update.log" 2>&1
	extract_packages "$unpack_work" patchelf && return
	grep -m1 '^[EW]: ' "$unpack_work/update.log"
	return 1
}

# with_libraries PACKAGE...: prints the packages and the libraries that they need, except those that
# apt itself needs. It also follows MariaDB's parts, whose names have a version in some releases.
with_libraries() {
	local all=("$@") count=0
	while ((${#all[@]} > count)); do
		count=${#all[@]}
		mapfile -t all < <({
			printf '%s\n' "${all[@]}"
			private_apt apt-cache depends --important "${all[@]}" | awk '$1 ~ /Depends:$/ { print $2 }' |
				grep -E '^lib|-libs$|^mariadb-(server|client)' | grep -vE '^lib(c6|gcc|stdc|pam)|-(perl|bin)$'
		} | sort -u)
	done
	printf '%s\n' "${all[@]}"
}

# extract_packages ROOT PACKAGE...
extract_packages() (
	umask 022
	mapfile -t packages < <(with_libraries "${@:2}")
	downloads=$(mktemp -d -p "$unpack_work") && mkdir -p "$1" && cd "$downloads" || exit
	private_apt apt-get -qq download "${packages[@]}" || exit
	for package in *.deb; do
		dpkg-deb --fsys-tarfile "$package" |
			tar -x -C "$1" --no-same-owner --no-same-permissions --exclude=./usr/share/{doc,man,locale} --exclude=./etc || exit
	done
)

# link_programs PREFIX PROGRAM...: links the programs into PREFIX/bin, and writes the library path into
# them. A wrapper that sets LD_LIBRARY_PATH would not be enough, because Baton runs /proc/PID/exe.
link_programs() {
	local prefix=$1 program file libraries
	libraries=$(printf '%s:' "$prefix"/root/{usr/,}lib/"$(uname -m)"-linux-gnu)
	mkdir "$prefix/bin" || return
	for program in "${@:2}"; do
		file=$(find "$prefix/root" -type f -path "*bin/$program" -print -quit)
		[[ -n $file ]] || { echo "the packages lack $program" && return 1; }
		ln -sr "$file" "$prefix/bin/$program" || return
		[[ $(head -c2 "$file") != '#!' ]] || continue
		"$unpack_work/usr/bin/patchelf" --force-rpath --set-rpath "${libraries%:}" "$file" || return
		! LC_ALL=C ldd "$file" 2>&1 | grep 'not found' || return
	done
}
