#!/usr/bin/env bash
# lint.sh [PACKAGE...]
#
# Runs all linters on the given Go packages, or on the whole repository. A finding of one linter
# does not stop the others. Call it through `make lint`, which sets GO and STATICCHECK.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

go=${GO:-go}
# The build tags only add files, so one run with all of them checks every file.
export GOFLAGS="${GOFLAGS:-} -tags=integration,lab"
read -ra staticcheck <<<"${STATICCHECK:?is not set: run make lint}"
golangci_baseline=2aa6d412f4f9a9d3ad9b2491e0ccac282f554efb
packages=("$@")
(($# > 0)) || packages=(./... ./client/... ./test/client/...) # the three modules in go.work

check_format() {
	local dirs dir files=() unformatted
	dirs=$("$go" list -f '{{.Dir}}' "${packages[@]}") || return
	while read -r dir; do files+=("$dir"/*.go); done <<<"$dirs"
	unformatted=$(gofmt -l "${files[@]}") || return
	[[ -z $unformatted ]] && return
	printf 'lint: run gofmt -w on these files:\n%s\n' "$unformatted" >&2
	return 1
}

# Runs golangci-lint on the lines that have changed since the baseline. It loads only their packages.
check_changed_code() {
	local base=$golangci_baseline dirs changed
	if [[ ! -e .git ]] || ! git rev-parse --verify --quiet HEAD >/dev/null; then
		echo 'lint: skipping golangci-lint, because it needs Git to find the changed code' >&2
		return
	fi
	if ! git cat-file -e "$base" 2>/dev/null; then
		base=$(git rev-list --max-parents=0 HEAD | tail -n 1)
		echo "lint: the Git history is incomplete, so golangci-lint checks only the changes since ${base:0:8}" >&2
	fi
	dirs=$("$go" list -f '{{.Dir}}' "${packages[@]}") || return
	mapfile -t changed < <({ git diff --name-only "$base" -- '*.go' && git ls-files --others --exclude-standard '*.go'; } |
		grep -v '_test\.go$' | while read -r file; do echo "$PWD/${file%/*}"; done | sort -u | grep -xF "$dirs")
	((${#changed[@]} > 0)) || return 0
	scripts/setup.sh golangci-lint &&
		.cache/golangci-lint/bin/golangci-lint run --show-stats=false --new-from-rev "$base" "${changed[@]}"
}

check_scripts() {
	if ! command -v shellcheck >/dev/null; then
		echo 'lint: skipping the shell scripts, because shellcheck is not installed' >&2
		return
	fi
	shellcheck .ci/run scripts/*.sh packaging/scripts/*.sh docs/examples/*/*.sh test/systemd/e2e/testdata/*.sh
}

check_workflows() {
	if ! scripts/setup.sh actionlint; then
		echo 'lint: skipping the GitHub workflows, because actionlint cannot be unpacked (this requires micromamba)' >&2
		return 0
	fi
	.cache/actionlint/bin/actionlint .github/workflows/*.yml
}

check_javascript() {
	if ! command -v npm >/dev/null; then
		echo 'lint: skipping the JavaScript files, because npm is not installed' >&2
		return
	fi
	scripts/browser.sh lint
}

check_python() {
	if ! python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
		echo 'lint: skipping the Python files, because Python 3.15 or later with venv is not installed' >&2
		return
	fi
	scripts/build-site.sh lint
}

status=0
check_format || status=1
"$go" vet "${packages[@]}" || status=1
"${staticcheck[@]}" "${packages[@]}" || status=1
check_changed_code || status=1
if (($# == 0)); then
	# Without the workspace, the client uses the oldest MySQL driver that it supports.
	GOWORK=off "$go" vet -C client ./... || status=1
	check_scripts || status=1
	check_workflows || status=1
	check_javascript || status=1
	check_python || status=1
fi
exit $status
