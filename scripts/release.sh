#!/usr/bin/env bash
# release.sh DIRECTORY
#
# Builds the files of a release from the checked-out commit, and replaces DIRECTORY with them. Call
# it through `make release`, which sets GO, MAKE, VERSION, ARCHES and CYCLONEDX.
#
# The build uses the source archive instead of the checkout. Untracked files, tags, file times and
# the user's umask therefore cannot change the result.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
export LC_ALL=C TZ=UTC

destination=${1:?is missing: run make release}
read -ra cyclonedx <<<"${CYCLONEDX:?is not set: run make release}"
read -ra arches <<<"${ARCHES:-}"

check_input() {
	local problems=() arch tagged
	if [[ -z ${VERSION:-} ]]; then
		problems+=('VERSION is not set: run make release VERSION=1.2.0, for example')
	elif [[ ! $VERSION =~ ^v?[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?$ ]]; then
		problems+=("\"$VERSION\" is not a release version: use a form such as 1.2.0 or 1.3.0-rc1")
	elif tagged=$(git rev-parse --verify --quiet "refs/tags/v${VERSION#v}^{commit}" 2>/dev/null) && [[ $tagged != $(git rev-parse HEAD) ]]; then
		problems+=("the tag v${VERSION#v} names another commit: check out that tag, or choose a new version")
	fi
	((${#arches[@]} > 0)) || problems+=('ARCHES is empty: use amd64, arm64 or both')
	for arch in "${arches[@]}"; do
		[[ $arch == amd64 || $arch == arm64 ]] || problems+=("unknown architecture $arch in ARCHES: use amd64, arm64 or both")
	done
	if [[ ! -e .git ]]; then
		problems+=('this directory is not a Git checkout: clone the repository, or use make packages')
	elif ! git diff --quiet HEAD --; then
		problems+=('the checkout has uncommitted changes, which the release would lack: commit or stash them')
	fi
	((${#problems[@]} > 0)) || return 0
	printf 'release: %s\n' "${problems[@]}" >&2
	exit 2
}

# Sets everything in the Go environment that affects the generated code.
pin_toolchain() {
	GOTOOLCHAIN=$(awk '$1 == "toolchain" { print $2; exit }' go.mod)
	export GOTOOLCHAIN GOFLAGS='-trimpath -buildvcs=false' CGO_ENABLED=0 GOAMD64=v1 GOARM64=v8.0 GOFIPS140=off
	unset GOEXPERIMENT GOWORK GOOS GOARCH GZIP TAR_OPTIONS
}

# write_archive NAME: packs the directory $work/NAME.
write_archive() {
	tar -C "$work" --create --format=gnu --sort=name --mtime="@$(scripts/version.sh time)" \
		--owner=0 --group=0 --numeric-owner --mode=go-w,a-s "$1" | gzip -n >"$output/$1.tar.gz"
}

build_packages() {
	local package file
	"$MAKE" --no-print-directory -C "$source" packages
	for package in "$source"/dist/*.{deb,rpm}; do
		file=${package##*/}
		mv "$package" "$output/${file//\~/-}" # GitHub renames a file with a tilde, which would break SHA256SUMS
	done
}

# build_archive ARCH: packs what `make install` puts in /usr/local, and the documentation.
build_archive() {
	local name=$release-linux-$1
	"$MAKE" --silent -C "$source" --assume-old=build --assume-old=manual install \
		BIN="dist/$1/baton" PREFIX=/usr/local DESTDIR="$work/root-$1"
	mv "$work/root-$1/usr/local" "$work/$name"
	install -D -m 644 -t "$work/$name/share/doc/baton" "$source/LICENSE"
	cp -R "$source/dist/manual/doc/." "$work/$name/share/doc/baton"
	write_archive "$name"
}

# write_sbom PROGRAM ARCH: lists the modules that are linked into the program.
write_sbom() {
	"${cyclonedx[@]}" bin -json -std -noserial -notimestamp -version "v$VERSION" \
		-output "$output/$1-$VERSION-linux-$2.cdx.json" "$source/dist/$2/$1"
}

check_input
pin_toolchain
VERSION=${VERSION#v}
release=baton-$VERSION
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
source=$work/$release-source
output=$work/output
mkdir "$source" "$output"

git -c tar.umask=022 -c core.autocrlf=false archive HEAD | tar -C "$source" --extract
write_archive "$release-source"
build_packages
for arch in "${arches[@]}"; do
	build_archive "$arch"
	write_sbom baton "$arch"
	write_sbom baton-lab "$arch"
done
(cd "$output" && sha256sum -- baton* >SHA256SUMS)

rm -rf "$destination"
mkdir -p "$(dirname "$destination")"
mv "$output" "$destination"
echo "release: wrote $destination"
cat "$destination/SHA256SUMS"
