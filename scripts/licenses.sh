#!/usr/bin/env bash
# Prints the licenses of all code that is linked into the programs. The licenses require this notice.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}

# print_license NAME DIRECTORY
print_license() {
	local files
	files=$(find "$2" -maxdepth 1 -iregex '.*/\(licen[cs]e\|copying\|notice\)[^/]*' | sort)
	[[ -n $files ]] || { echo "licenses: no license file for $1 in $2" >&2; exit 1; }
	printf '%s\n%s\n\n' "$1" "${1//?/=}"
	while read -r file; do cat "$file"; echo; done <<<"$files"
	echo
}

echo "Baton is built with the following software."
echo
print_license Go "$($go env GOROOT)"
$go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}	{{.Dir}}{{end}}{{end}}' ./cmd/baton ./cmd/baton-lab | LC_ALL=C sort -u |
	while IFS=$'\t' read -r name dir; do print_license "$name" "$dir"; done
