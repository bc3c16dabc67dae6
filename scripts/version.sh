#!/usr/bin/env bash
# Prints the version of this source tree, in a format that apt and dnf sort correctly:
#
#   the tag v1.2.0            1.2.0
#   the tag v1.3.0-rc1        1.3.0~rc1
#   five commits after a tag  1.2.0+git20261218.5.cf39f9a400d2
#   before the first release  0.1.0~git20261218.1234.cf39f9a400d2
#
# The number after the date counts commits, so it also orders commits of the same day or second.
# The environment variable VERSION overrides the version. It is required if the source is neither a
# Git checkout nor an archive from `git archive`.
#
#   scripts/version.sh            the version
#   scripts/version.sh commit     the full commit hash; empty if it is unknown
#   scripts/version.sh time       the commit time, in seconds since 1970
#   scripts/version.sh ldflags    the linker flags that write these values into the program
set -euo pipefail
cd "$(dirname "$0")/.."

# `git archive` replaces these placeholders when it creates a source archive.
# shellcheck disable=SC2016
archived_commit='$Format:%H$'
# shellcheck disable=SC2016
archived_time='$Format:%ct$'

in_checkout() { [[ -e .git ]] && git rev-parse --verify --quiet HEAD >/dev/null; }

commit() {
	if in_checkout; then
		git rev-parse HEAD
	elif [[ $archived_commit != *Format* ]]; then
		echo "$archived_commit"
	fi
}

commit_time() {
	if in_checkout; then
		git show -s --format=%ct HEAD
	elif [[ $archived_time != *Format* ]]; then
		echo "$archived_time"
	else
		echo "${SOURCE_DATE_EPOCH:-0}"
	fi
}

is_modified() { in_checkout && ! git diff --quiet HEAD --; }

# Converts a release name to a package version, in which a pre-release sorts before its release.
package_version() {
	local v=${1#v}
	v=${v/-/\~}
	v=${v//-/.}
	if [[ ! $v =~ ^[0-9][0-9A-Za-z.+~]*$ ]]; then
		echo "version.sh: \"$1\" is not a valid version: it must begin with a digit, as in 1.2.0 or 1.3.0-rc1" >&2
		exit 1
	fi
	echo "$v"
}

version() {
	if [[ -n ${VERSION:-} ]]; then
		package_version "$VERSION"
		return
	fi
	local day described='' version
	day=$(date -u -d "@$(commit_time)" +%Y%m%d)
	if ! in_checkout; then
		if [[ -z $(commit) ]]; then
			echo "version.sh: cannot determine the version outside a Git checkout: run make with VERSION=1.2.0, for example" >&2
			exit 1
		fi
		version=0.1.0~git$day.0.$(commit | cut -c1-12)
	elif described=$(git describe --tags --long --abbrev=12 --match 'v[0-9]*' 2>/dev/null); then
		local hash=${described##*-g} rest=${described%-g*}
		version=$(package_version "${rest%-*}")
		if ((${rest##*-} > 0)) || is_modified; then
			version+=+git$day.${rest##*-}.$hash
		fi
	else
		version=0.1.0~git$day.$(git rev-list --count HEAD).$(git rev-parse --short=12 HEAD)
	fi
	! is_modified || version+=.modified
	echo "$version"
}

case ${1:-version} in
version) version ;;
commit) commit ;;
time) commit_time ;;
ldflags)
	pkg=github.com/baton-db/baton/internal/cli
	v=$(version)
	modified=
	! is_modified || modified=true
	echo "-X $pkg.version=$v -X $pkg.commit=$(commit) -X $pkg.committed=$(commit_time) -X $pkg.modified=$modified"
	;;
*)
	echo "version.sh: unknown argument $1; use version, commit, time or ldflags" >&2
	exit 2
	;;
esac
