#!/usr/bin/env bash
# install-drivers.sh [DIR]: installs the drivers that `make bench-clients` measures, from Debian
# packages, Maven, pip and npm. Each language has its own directory in DIR (default: .cache/drivers)
# and a launcher in DIR/bin. A language that cannot be installed causes a warning.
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

# Prints the name of a library package if it is not installed.
missing_library() {
	ls /usr/share/doc/"$1" >/dev/null 2>&1 || echo "$1"
}

missing_packages() { # LANGUAGE
	local pair
	for pair in ${packages[$1]:-}; do
		command -v "${pair%%:*}" >/dev/null || echo "${pair##*:}"
	done
	case $1 in
	python)
		missing_library libmariadb-dev
		python3 -c 'import ensurepip, sysconfig, os; os.stat(sysconfig.get_paths()["include"] + "/Python.h")' 2>/dev/null ||
			echo python3-venv python3-dev
		;;
	php) missing_library php-mysql ;;
	ruby)
		missing_library ruby-mysql2
		missing_library ruby-activerecord
		;;
	perl) missing_library libdbd-mysql-perl ;;
	esac
}

install_packages() { # LANGUAGE
	local wanted
	wanted=$(missing_packages "$1")
	[[ -z $wanted ]] && return
	# shellcheck disable=SC2086 # a list of packages
	scripts/apt-install.sh $wanted
}

# write_launcher LANGUAGE COMMAND: writes the script that starts the clients of a language.
write_launcher() {
	printf '#!/bin/sh\n%s\n' "$2" >"$dir/bin/$1.new"
	chmod 755 "$dir/bin/$1.new"
	mv "$dir/bin/$1.new" "$dir/bin/$1"
}

install_java() {
	mvn -q -B -f "$sources/java/pom.xml" dependency:copy-dependencies -DoutputDirectory="$dir/java/lib" >&2 &&
		javac --release 25 -proc:none -cp "$dir/java/lib/*" -d "$dir/java/classes" "$sources/java/Drivers.java" &&
		write_launcher java "exec java -Xmx1g -XX:+UseSerialGC -XX:TieredStopAtLevel=1 --add-exports java.base/sun.net=ALL-UNNAMED -cp '$dir/java/classes:$dir/java/lib/*' Drivers \"\$@\""
}

install_python() {
	python3 -m venv "$dir/python" &&
		"$dir/python/bin/pip" -q --disable-pip-version-check install -r "$sources/python/requirements.txt" >&2 &&
		write_launcher python "exec '$dir/python/bin/python' '$sources/python/drivers.py' \"\$@\""
}

install_php() { write_launcher php "exec php '$sources/php/drivers.php' \"\$@\""; }
install_ruby() { write_launcher ruby "exec ruby '$sources/ruby/drivers.rb' \"\$@\""; }
install_perl() { write_launcher perl "exec perl '$sources/perl/drivers.pl' \"\$@\""; }

install_node() {
	mkdir -p "$dir/node" && cp "$sources/node/package.json" "$dir/node" &&
		npm install --silent --no-audit --no-fund --prefix "$dir/node" >&2 &&
		write_launcher node "NODE_PATH='$dir/node/node_modules' exec node '$sources/node/drivers.js' \"\$@\""
}

install_golang() {
	CGO_ENABLED=0 go build -trimpath -o "$dir/golang" ./test/client/driver &&
		write_launcher golang "exec '$dir/golang' \"\$@\""
}

for language in java python php node ruby perl golang; do
	# Skip a language if its sources and the path of the checkout are unchanged.
	mapfile -t files < <(git ls-files -co --exclude-standard "$sources/$language" client)
	state=$(cat "$0" "${files[@]}" 2>/dev/null | sha256sum)$sources
	[[ -x $dir/bin/$language && $(cat "$dir/$language.state" 2>/dev/null) == "$state" ]] && continue
	rm -f "$dir/bin/$language"
	if install_packages "$language" && "install_$language"; then
		echo "$state" >"$dir/$language.state"
	else
		echo "drivers: WARNING: cannot install the drivers for $language (see above); they will not be measured" >&2
	fi
done
echo "drivers: installed in $dir: $(find "$dir/bin" -type f -printf '%f ')"
