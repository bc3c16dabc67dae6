#!/usr/bin/env bash
# install-drivers.sh [DIR]: the drivers that `make bench-clients` measures, each language's in a
# directory of its own below DIR (.cache/drivers): from Debian's packages, Maven, pip and npm.
# DIR/bin gets a program for each language that could be installed; the others are named.
set -euo pipefail
cd "$(dirname "$0")/.."

dir=$(readlink -m "${1:-.cache/drivers}")
sources=$PWD/test/lab/drivers
mkdir -p "$dir/bin"
exec 9>"$dir.lock"
flock 9

# program:package, for each language.
declare -A packages=(
	[java]="javac:default-jdk-headless mvn:maven"
	[python]="python3:python3 pkg-config:pkg-config gcc:gcc"
	[php]="php:php-cli"
	[node]="node:nodejs npm:npm"
	[ruby]="ruby:ruby"
	[perl]="perl:perl"
)

# Packages that bring no program, by a file of theirs.
libraries() {
	ls /usr/share/doc/"$1" >/dev/null 2>&1 || echo "$1"
}

missing() {
	local pair
	for pair in ${packages[$1]:-}; do
		command -v "${pair%%:*}" >/dev/null || echo "${pair##*:}"
	done
	case $1 in
	python)
		libraries libmariadb-dev
		python3 -c 'import ensurepip, sysconfig, os; os.stat(sysconfig.get_paths()["include"] + "/Python.h")' 2>/dev/null ||
			echo python3-venv python3-dev
		;;
	php) libraries php-mysql ;;
	ruby) libraries ruby-mysql2 ;;
	perl) libraries libdbd-mysql-perl ;;
	esac
}

install_packages() { # LANGUAGE
	local wanted
	wanted=$(missing "$1")
	[[ -z $wanted ]] && return
	((EUID == 0)) || { echo "missing: ${wanted//$'\n'/ }; run this as root to install them" >&2; return 1; }
	echo "drivers: installing ${wanted//$'\n'/ }"
	# shellcheck disable=SC2086 # several words
	DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq -o DPkg::Lock::Timeout=300 \
		install -y --no-install-recommends $wanted </dev/null >"$dir/apt.log" 2>&1 || { cat "$dir/apt.log" >&2; return 1; }
}

# program LANGUAGE TEXT: what starts clients in it.
program() {
	printf '#!/bin/sh\n%s\n' "$2" >"$dir/bin/$1.new"
	chmod 755 "$dir/bin/$1.new"
	mv "$dir/bin/$1.new" "$dir/bin/$1"
}

install_java() {
	mvn -q -B -f "$sources/java/pom.xml" dependency:copy-dependencies -DoutputDirectory="$dir/java/lib" >&2 &&
		javac -proc:none -cp "$dir/java/lib/*" -d "$dir/java/classes" "$sources/java/Drivers.java" &&
		program java "exec java -Xmx1g -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '$dir/java/classes:$dir/java/lib/*' Drivers \"\$@\""
}

install_python() {
	python3 -m venv "$dir/python" &&
		"$dir/python/bin/pip" -q --disable-pip-version-check install -r "$sources/python/requirements.txt" >&2 &&
		program python "exec '$dir/python/bin/python' '$sources/python/drivers.py' \"\$@\""
}

install_php() { program php "exec php '$sources/php/drivers.php' \"\$@\""; }
install_ruby() { program ruby "exec ruby '$sources/ruby/drivers.rb' \"\$@\""; }
install_perl() { program perl "exec perl '$sources/perl/drivers.pl' \"\$@\""; }

install_node() {
	mkdir -p "$dir/node" && cp "$sources/node/package.json" "$dir/node" &&
		npm install --silent --no-audit --no-fund --prefix "$dir/node" >&2 &&
		program node "NODE_PATH='$dir/node/node_modules' exec node '$sources/node/drivers.js' \"\$@\""
}

install_golang() {
	CGO_ENABLED=0 go build -trimpath -o "$dir/golang" ./test/client/driver &&
		program golang "exec '$dir/golang' \"\$@\""
}

for language in java python php node ruby perl golang; do
	# What was installed from the same files, and for a checkout at the same place, is not
	# installed again.
	state=$(cat "$0" $(git ls-files -co --exclude-standard "$sources/$language" client) 2>/dev/null | sha256sum)$sources
	[[ -x $dir/bin/$language && $(cat "$dir/$language.state" 2>/dev/null) == "$state" ]] && continue
	rm -f "$dir/bin/$language"
	if install_packages "$language" && "install_$language"; then
		echo "$state" >"$dir/$language.state"
	else
		echo "drivers: THOSE OF ${language^^} CANNOT BE INSTALLED (see above) and will not be measured" >&2
	fi
done
echo "drivers: in $dir: $(ls "$dir/bin" | tr '\n' ' ')"
