#!/usr/bin/env bash
# browser.sh install | lint
#
# Installs the npm packages of the browser tests and of the JavaScript linters. `lint` then runs
# ESLint and the TypeScript compiler's type check on the web UI's scripts, their tests and the manual's search.
set -euo pipefail
cd "$(dirname "$0")/.."

web=internal/web
cache=$PWD/.cache/browser

[[ ${1:-} == install || ${1:-} == lint ]] || {
	echo 'usage: scripts/browser.sh install | lint' >&2
	exit 2
}

# The packages stay outside the source tree, because some of them contain Go files.
if ! cmp -s $web/browser/package-lock.json "$cache/installed.json"; then
	mkdir -p "$cache"
	cp $web/browser/package*.json "$cache"
	(cd "$cache" && npm ci --silent --no-audit --no-fund --ignore-scripts)
	cp $web/browser/package-lock.json "$cache/installed.json"
fi
ln -sfn "$cache/node_modules" $web/browser/node_modules
[[ $1 == lint ]] || exit 0

status=0
$web/browser/node_modules/.bin/eslint --config $web/browser/eslint.config.js packaging/site/*.js || status=1
cd $web
browser/node_modules/.bin/eslint --config browser/eslint.config.js files/*.js browser/*.mjs || status=1
browser/node_modules/.bin/tsc --project browser || status=1
exit $status
