#!/usr/bin/env bash
# Builds the manual as a searchable site in dist/site, with Sphinx. Fails on a link to a missing page,
# heading or file, and on a page that docs/README.md does not list. External links are not checked.
set -euo pipefail
cd "$(dirname "$0")/.."

requirements=packaging/site/requirements.txt
venv=.cache/site
site=dist/site

install_sphinx() {
	cmp -s $requirements $venv/installed.txt && return
	if ! python3 -m venv $venv; then
		echo 'docs: install Python 3.15 or later with venv' >&2
		return 1
	fi
	$venv/bin/pip install --quiet --disable-pip-version-check --requirement $requirements
	cp $requirements $venv/installed.txt
}

# Prints one Sphinx table of contents for each section of docs/README.md.
print_navigation() {
	awk '
		/^## / { printf "%s\n```{toctree}\n:hidden:\n:caption: %s\n\n", end, substr($0, 4); end = "```\n" }
		{
			while (match($0, /\]\([^)]*\.md\)/)) {
				print substr($0, RSTART + 2, RLENGTH - 3)
				$0 = substr($0, RSTART + RLENGTH)
			}
		}
		END { print end }' docs/README.md
}

# Writes a redirect for each entry of docs/moved.md. It keeps the anchor, unless the entry has one.
write_redirects() {
	local old new url
	sed -nE 's/^- .docs\/(.+)\.md.: .*\]\((.+)\)$/\1 \2/p' docs/moved.md | while read -r old new; do
		url=$(realpath -m --relative-to "$(dirname "docs/$old")" "docs/${new/.md/.html}")
		cat >"$site/docs/$old.html" <<-END
			<!doctype html><title>This page has moved</title><a href="$url">This page has moved</a>
			<script>const to = document.links[0]; to.hash ||= location.hash; location.replace(to.href)</script>
		END
	done
}

install_sphinx
if [[ ${1:-} == lint ]]; then # only check the site's Python code
	$venv/bin/ruff check --quiet --no-cache packaging/site
	exec $venv/bin/python -m mypy --strict --no-error-summary --cache-dir $venv/mypy packaging/site
fi
pages=$(mktemp -d)
trap 'rm -rf "$pages"' EXIT

# The site offers the source files that a page links to as downloads.
tar -c --exclude node_modules ./*.md docs client internal packaging scripts test | tar -x -C "$pages"
grep -lx '# This page has moved' docs/*.md | (cd "$pages" && xargs rm)
print_navigation >>"$pages/docs/README.md"

rm -rf $site
$venv/bin/sphinx-build --quiet --fail-on-warning --nitpicky --conf-dir packaging/site --doctree-dir "$pages/.doctrees" "$pages" $site
write_redirects
echo '<!doctype html><meta http-equiv="refresh" content="0; url=README.html"><title>Baton</title>' >$site/index.html
echo "Open $site/index.html in a browser."
