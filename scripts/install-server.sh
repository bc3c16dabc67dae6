#!/bin/sh
# install-server.sh mysql | mariadb | haproxy | frr | pdns [PREFIX]
#
# Unpacks a server into PREFIX, independently of what is installed on the machine. apt downloads
# the server's Debian packages and all their libraries, including the C library, from the machine's
# configured mirror. The packages are unpacked, not installed, and the programs run with their own
# dynamic loader. The dpkg database, the apt sources, /etc and /usr are not changed. Root is needed
# only if PREFIX is not writable otherwise. The script does nothing if the server is already there.
#
# Result: PREFIX/bin with the server and its tools (TOOLS below), PREFIX/VERSION, and
# PREFIX/bin/mysqlrouter if the suite has MySQL Router (5.5 MB more). A database server needs its
# own socket and datadir in its option file, and user=root if it runs as root. MySQL also needs
# secure_file_priv=NULL or an existing directory.
#
# Optional environment variables. For other servers, replace MYSQL_ with MARIADB_, HAPROXY_ etc.
#   MYSQL_PREFIX        installation directory (default: /opt/mysql)
#   MYSQL_SUITES        Debian or Ubuntu suites to try, in order (default: see below)
#   MYSQL_VERSION_GLOB  accept only matching versions, e.g. '9.7.*' or '8.4.*' (default: see below)
#   MYSQL_DEB_DIR       keep the .deb files here (59 MiB; MariaDB: 30 MiB). If the directory
#                       already has a complete set, install from it without network access
#   MYSQL_APT_MIRROR    Debian mirror to use instead of the configured one
#   MYSQL_FORCE=1       reinstall even if the server is already there
set -eu
umask 022
LC_ALL=C; export LC_ALL

SERVER=${1-}
log() { printf 'install-%s: %s\n' "$SERVER" "$*"; }
die() { printf 'install-%s: ERROR: %s\n' "$SERVER" "$*" >&2; exit 1; }

os_release() { sed -n "s/^$1=//p" /etc/os-release | tr -d '"'; }
UBUNTU=$(os_release UBUNTU_CODENAME) # also set on Ubuntu's derivatives

# ---- settings of each server ------------------------------------------------
# CORE      the package that contains the server; its name may have a version suffix
# DAEMON    the server program; TOOLS: the other programs; PLAIN: those that read no option files
# PACKAGES  additional packages, with their dependencies; CLIENT has the same version as CORE
# NO_DEPS   additional packages, without their dependencies
# UNWANTED  dependencies that only the omitted programs need (an extended regular expression)
# OMIT      files that the tests do not need (tar patterns)
# VERSION_FLAGS  the flags that make the server print its version
# LAYOUT    increase it when this script changes the contents of PREFIX
# SYSTEM    base packages of Debian that no server needs at run time (for UNWANTED)
SYSTEM='adduser|passwd|login\.defs|base-passwd|debconf|init-system-helpers|sysvinit-utils|lsb-base|libpam.*|libsemanage.*|libsepol[0-9]+|libselinux1|libaudit.*|libdb5.*|libdebconfclient0|libacl1|libattr1|libbsd0|libmd0|openssl-provider-legacy|gcc-[0-9]+-base'
case $SERVER in
mysql)
	NAME=MySQL VAR=MYSQL LAYOUT=2
	SUITES=${UBUNTU:-sid testing stable} VGLOB='*'
	CORE=mysql-server-core CLIENT=mysql-client-core VERSION_FLAGS='--no-defaults --version'
	PACKAGES='' NO_DEPS='' ROUTER=mysql-router
	UNWANTED='perl|perl-base|perl-modules-[0-9.]+|libperl[0-9.]+(t64)?|libdb5\.3(t64)?|libgdbm[^=]*'
	DAEMON=mysqld TOOLS='mysql mysqladmin mysqldump mysqlbinlog' PLAIN=''
	PLUGINS='semisync_source semisync_replica mysql_clone'
	OMIT='./usr/bin/my_* ./usr/bin/myisam* ./usr/bin/inno* ./usr/bin/ibd2sdi ./usr/bin/perror ./usr/bin/mysql?*_*
		./usr/bin/mysqlslap ./usr/bin/mysqlshow ./usr/bin/mysqlimport ./usr/bin/mysqlcheck ./usr/bin/mysqldumpslow
		./usr/lib/mysqlrouter/plugin/*rest_* ./usr/lib/mysql/plugin/*_client.so ./usr/lib/mysql/plugin/*telemetry*'
	;;
mariadb)
	NAME=MariaDB VAR=MARIADB LAYOUT=1
	SUITES='trixie' VGLOB='11.8.*'
	CORE=mariadb-server-core CLIENT=mariadb-client-core VERSION_FLAGS='--no-defaults --version'
	PACKAGES='mariadb-backup' NO_DEPS='mariadb-client mariadb-server libpcre2-posix3' ROUTER=''
	UNWANTED=''
	DAEMON=mariadbd TOOLS='mariadb mariadb-admin mariadb-dump mariadb-binlog mariadb-backup mbstream my_print_defaults resolveip'
	PLAIN='mbstream resolveip'
	PLUGINS='file_key_management'
	OMIT='./usr/bin/aria* ./usr/bin/myisam* ./usr/bin/inno* ./usr/bin/wsrep* ./usr/bin/galera* ./usr/bin/mariadb-slap
		./usr/bin/mariadb-import ./usr/bin/mariadb-show ./usr/bin/mariadb-conv ./usr/bin/mariadb-plugin ./usr/bin/perror
		./usr/bin/replace ./usr/bin/resolve_stack_dump ./usr/lib/mysql/plugin/auth_pam*'
	;;
haproxy)
	NAME=HAProxy VAR=HAPROXY LAYOUT=1
	SUITES='trixie' VGLOB='3.*'
	CORE=haproxy CLIENT='' VERSION_FLAGS='-v'
	PACKAGES='' NO_DEPS='' ROUTER=''
	UNWANTED="$SYSTEM"
	DAEMON=haproxy TOOLS='' PLAIN='' PLUGINS='' OMIT=''
	;;
frr)
	NAME=FRR VAR=FRR LAYOUT=1
	SUITES='trixie' VGLOB='10.*'
	CORE=frr CLIENT='' VERSION_FLAGS='-v'
	PACKAGES='' NO_DEPS='' ROUTER=''
	UNWANTED="$SYSTEM|iproute2|logrotate|cron.*|lsof|python3.*|libpython3.*|media-types|netbase|tzdata|ca-certificates|openssl"
	DAEMON=bgpd TOOLS='zebra bfdd vtysh' PLAIN=$TOOLS PLUGINS='' OMIT=''
	;;
pdns)
	NAME=PowerDNS VAR=PDNS LAYOUT=1
	SUITES='trixie' VGLOB='4.9.*'
	CORE=pdns-server CLIENT='' VERSION_FLAGS='--version'
	PACKAGES='pdns-backend-sqlite3' NO_DEPS='' ROUTER=''
	UNWANTED="$SYSTEM|pdns-backend-bind|dbconfig.*|ucf|sqlite3|sensible-utils"
	DAEMON=pdnsutil TOOLS='pdns_server' PLAIN=$TOOLS PLUGINS='' OMIT=''
	;;
*)
	echo "usage: ${0##*/} mysql | mariadb | haproxy | frr | pdns [PREFIX]" >&2
	exit 2
	;;
esac

# setting NAME DEFAULT: prints this server's environment variable NAME, or DEFAULT.
setting() { eval "printf '%s' \"\${${VAR}_$1:-\$2}\""; }
PREFIX=${2:-$(setting PREFIX "/opt/$SERVER")}
SUITES=$(setting SUITES "$SUITES")
VGLOB=$(setting VERSION_GLOB "$VGLOB")
DEB_DIR=$(setting DEB_DIR '')
APT_MIRROR=$(setting APT_MIRROR '')
FORCE=$(setting FORCE '')
[ "$SUITES" = "$UBUNTU" ] && VENDOR=ubuntu || VENDOR=debian

case $PREFIX in /?*) ;; *) die "PREFIX must be an absolute path, not '$PREFIX'" ;; esac
# Resolve symbolic links, because a link in the path may be removed while its target remains.
PREFIX=$(readlink -m "$PREFIX")
case $PREFIX in *[!A-Za-z0-9_./+-]*) die "the path '$PREFIX' is not supported: use a directory whose path has only letters, digits and _.+-" ;; esac
for t in apt-get apt-cache dpkg dpkg-deb sha256sum awk sed find flock; do
	command -v "$t" >/dev/null 2>&1 || die "'$t' is not installed (this script requires Debian or a derivative)"
done
ARCH=$(dpkg --print-architecture)
case $ARCH in
	amd64) TRIPLET=x86_64-linux-gnu;  LDSO=ld-linux-x86-64.so.2 ;;
	arm64) TRIPLET=aarch64-linux-gnu; LDSO=ld-linux-aarch64.so.1 ;;
	*) die "unsupported architecture '$ARCH'" ;;
esac

is_installed() {
	[ -f "$PREFIX/VERSION" ] && grep -qx "layout $LAYOUT" "$PREFIX/VERSION" || return 1
	v=$(sed -n "s/^$SERVER //p" "$PREFIX/VERSION")
	# shellcheck disable=SC2254
	case $v in $VGLOB) ;; *) return 1 ;; esac
	# Reinstall if MySQL Router is required but was not available at the last installation.
	case "$ROUTER ${BATON_REQUIRE:-} " in 'mysql-router '*' mysqlrouter '*) [ -x "$PREFIX/bin/mysqlrouter" ] || return 1 ;; esac
	# shellcheck disable=SC2086
	"$PREFIX/bin/$DAEMON" $VERSION_FLAGS >/dev/null 2>&1
}
report_if_installed() {
	[ -z "$FORCE" ] && is_installed || return 1
	log "already installed: $NAME $(sed -n "s/^$SERVER //p" "$PREFIX/VERSION") in $PREFIX"
}
if report_if_installed; then exit 0; fi

# Only one installation runs at a time. A second one waits and then has nothing to do.
mkdir -p "$(dirname "$PREFIX")" || die "cannot create $(dirname "$PREFIX")"
exec 9>"$PREFIX.lock" || die "cannot write $PREFIX.lock"
flock -w 900 9 || die "another installation has held $PREFIX.lock for 15 minutes"
if report_if_installed; then exit 0; fi
if [ -e "$PREFIX" ] && [ ! -f "$PREFIX/VERSION" ] && [ -n "$(ls -A "$PREFIX" 2>/dev/null)" ]; then
	die "$PREFIX exists, is not empty and was not created by this script: move it or choose another PREFIX"
fi

rm -rf "$PREFIX".new.* # the remains of a killed run
STAGE=$PREFIX.new.$$
WORK=$STAGE.work
free=$(df -Pm "$(dirname "$PREFIX")" | awk 'NR==2{print $4}')
[ "$free" -ge 700 ] || die "only $free MiB are free in $(dirname "$PREFIX"): make room for 700 MiB"
trap 'rm -rf "$WORK" "$STAGE"' EXIT
trap 'exit 129' HUP; trap 'exit 130' INT; trap 'exit 143' TERM
mkdir -p "$STAGE/root" "$STAGE/bin" "$WORK/debs"

# ---- 1. download the packages -----------------------------------------------
# Run apt with its own state: only the requested suite, and an empty dpkg database, so that
# the resolver lists every library. Proxy, authentication and
# retry settings still come from the machine's apt configuration.
A=$WORK/apt
mkdir -p "$A/lists/partial" "$A/archives/partial" "$A/empty"; : >"$A/status"; : >"$A/ext"
private_apt() {
	cmd=$1; shift
	"$cmd" -q -o Dir::State="$A" -o Dir::State::Lists="$A/lists" -o Dir::State::status="$A/status" \
		-o Dir::State::extended_states="$A/ext" -o Dir::Cache="$A" -o Dir::Cache::archives="$A/archives" \
		-o Dir::Etc::SourceList="$A/sources.list" -o Dir::Etc::SourceParts="$A/empty" \
		-o Dir::Etc::Preferences=/dev/null -o Dir::Etc::PreferencesParts="$A/empty" \
		-o APT::Architectures="$ARCH" -o APT::Install-Recommends=0 -o APT::Install-Suggests=0 \
		-o APT::Sandbox::User=root -o Acquire::Retries=3 -o Acquire::http::Timeout=60 \
		-o APT::Get::List-Cleanup=0 -o APT::Update::Error-Mode=any -o Debug::NoLocking=1 "$@"
}
find_mirror() {
	if [ -n "$APT_MIRROR" ]; then printf '%s\n' "${APT_MIRROR%/}"; return; fi
	code=${UBUNTU:-$(os_release VERSION_CODENAME)}
	# Let apt parse its sources, which have two formats. Other vendors' repositories use the same
	# suite name, so prefer the mirror that has the updates.
	apt-get update --print-uris 2>/dev/null |
		sed -n "s#^'\(.*\)/dists/\([^/']*\)/\(InRelease\|Release\)' .*#\2 \1#p" |
		awk -v c="$code" '$1==c"-updates"{m=$2; exit} $1==c && !m{m=$2} END{print m}'
}
get_suite() { # SUITE: downloads to $WORK/debs; returns 1 if a retry may help, 2 if the suite lacks the server
	printf 'deb [%stargets=Packages lang=none pdiffs=no] %s %s main\n' "$SIGNED" "$MIRROR" "$1" >"$A/sources.list"
	if [ "$VENDOR" = ubuntu ]; then
		for pocket in "$1" "$1-updates"; do
			printf 'deb [%stargets=Packages lang=none pdiffs=no] %s %s main universe\n' "$SIGNED" "$MIRROR" "$pocket"
		done >"$A/sources.list"
	fi
	rm -rf "$A/lists"; mkdir -p "$A/lists/partial"
	if ! private_apt apt-get update >"$WORK/log" 2>&1; then
		# apt has already retried, and the other suites are on the same mirror.
		cause=$(grep -oEm1 '(Temporary failure resolving|Could not resolve|Could not connect to) .*' "$WORK/log") &&
			die "cannot download $NAME ($cause): check the network and apt's proxy settings"
		tail -3 "$WORK/log" >&2
		return 1
	fi
	# Older suites have a version in the name, such as mysql-server-core-8.0.
	srv=
	for p in $(private_apt apt-cache pkgnames "$CORE" | grep -xE "$CORE(-[0-9.]+)?" | sort -rV); do
		v=$(private_apt apt-cache policy "$p" | sed -n 's/^  Candidate: //p')
		# shellcheck disable=SC2254
		case ${v#*:} in ''|'(none)') ;; $VGLOB) srv=$p; break ;; esac
	done
	[ -n "$srv" ] || { log "suite '$1' has no $CORE with a version matching '$VGLOB'"; return 2; }
	all="$srv ${CLIENT:+$CLIENT${srv#"$CORE"}} $PACKAGES"
	if [ -n "$ROUTER" ]; then
		rv=$(private_apt apt-cache policy "$ROUTER" | sed -n 's/^  Candidate: //p')
		# shellcheck disable=SC2086,SC2254
		case ${rv#*:} in
		''|'(none)') log "suite '$1' has no $ROUTER" ;;
		$VGLOB)
			if private_apt apt-get -s install $all "$ROUTER" >/dev/null 2>&1; then
				all="$all $ROUTER"
			else
				log "$ROUTER is in '$1' but cannot be resolved: continuing without it"
			fi
			;;
		esac
	fi
	# shellcheck disable=SC2086
	private_apt apt-get -s install $all >"$WORK/plan" 2>"$WORK/log" ||
		{ log "$srv $v is in '$1' but cannot be resolved:"; tail -5 "$WORK/plan" "$WORK/log" >&2; return 1; }
	want=$(sed -n 's/^Inst \([^ ]*\) (\([^ ]*\) .*/\1=\2/p' "$WORK/plan" |
		grep -vE "^($UNWANTED)=")
	[ -n "$want" ] || { log "apt's plan for $srv was empty"; return 1; }
	want="$want${NO_DEPS:+ $NO_DEPS}"
	log "downloading $srv $v from '$1' ($(echo "$want" | wc -w) packages)"
	rm -f "$WORK"/debs/*
	# shellcheck disable=SC2086
	(cd "$WORK/debs" && private_apt apt-get download $want) >"$WORK/log" 2>&1 || { tail -3 "$WORK/log" >&2; return 1; }
	(cd "$WORK/debs" && sha256sum -- *.deb >SHA256SUMS)
}

if [ -n "$DEB_DIR" ] && [ -f "$DEB_DIR/SHA256SUMS" ]; then
	(cd "$DEB_DIR" && sha256sum --quiet -c SHA256SUMS) ||
		die "packages in $DEB_DIR do not match their SHA256SUMS: remove the folder to download them again"
	log "using the packages in $DEB_DIR"
	while read -r _ f; do cp "$DEB_DIR/${f#\*}" "$WORK/debs/"; done <"$DEB_DIR/SHA256SUMS"
else
	MIRROR=$(find_mirror)
	[ -n "$MIRROR" ] || die "found no Debian mirror in the machine's apt sources (set ${VAR}_APT_MIRROR)"
	K=/usr/share/keyrings/$VENDOR-archive-keyring.gpg
	SIGNED=; [ ! -f "$K" ] || SIGNED="signed-by=$K "
	got=; left=$SUITES
	for try in 1 2 3; do        # retry, because sid can change after the index is downloaded
		again=
		for s in $left; do
			rc=0; get_suite "$s" || rc=$?
			case $rc in 0) got=$s; break 2 ;; 2) ;; *) again=$again$s' ' ;; esac
		done
		[ -n "$again" ] || break
		log "attempt $try of 3 failed for: $again"
		left=$again
		[ "$try" = 3 ] || sleep $((try * 3))
	done
	[ -n "$got" ] || die "cannot download $NAME from these suites: $SUITES"
	if [ -n "$DEB_DIR" ]; then
		# Copy SHA256SUMS last, because it marks the set as complete.
		if ! { mkdir -p "$DEB_DIR" && cp "$WORK"/debs/*.deb "$DEB_DIR/" &&
			cp "$WORK/debs/SHA256SUMS" "$DEB_DIR/"; }; then
			die "cannot keep the packages in $DEB_DIR"
		fi
	fi
fi

# ---- 2. unpack, and keep only the files that the tests need ----------------
set -- "$WORK/debs/$CORE"*.deb
[ -f "$1" ] || die "no $CORE package among the downloads"
VERSION=$(dpkg-deb -f "$1" Version); VERSION=${VERSION#*:}
# shellcheck disable=SC2254
case $VERSION in $VGLOB) ;; *) die "the packages contain $NAME $VERSION, which does not match '$VGLOB'" ;; esac
R=$STAGE/root
cat >"$WORK/omit" <<OMIT
./usr/share/doc/*
./usr/share/man/*
./usr/share/locale/*
./usr/share/lintian/*
./usr/share/gcc/*
./usr/share/gdb/*
*/gconv/*
./etc/*
$(printf '%s\n' "$OMIT" | tr -s ' \t' '\n')
OMIT
for d in "$WORK"/debs/*.deb; do
	dpkg-deb --fsys-tarfile "$d" | tar -x -C "$R" --no-same-owner --exclude-from="$WORK/omit" ||
		die "cannot unpack $(basename "$d")"
done

ldso=$(find "$R" -type f -name "$LDSO" | head -1)
[ -n "$ldso" ] || die "the packages contain no dynamic loader ($LDSO)"
ldso=${ldso#"$STAGE/"}
LIBS=
for l in usr/lib/$TRIPLET lib/$TRIPLET; do
	if [ -d "$R/$l" ]; then LIBS=$LIBS${LIBS:+:}$PREFIX/root/$l; fi
done
PLUG=root/usr/lib/mysql/plugin
ROUTING=root/usr/lib/mysqlrouter/plugin
[ ! -x "$R/usr/bin/mysqlrouter" ] || LIBS=$LIBS:$PREFIX/root/usr/lib/mysql-router
[ "$SERVER" != frr ] || LIBS=$PREFIX/root/usr/lib/$TRIPLET/frr:$LIBS

# file_of PROGRAM: prints the program's path in the unpacked packages
file_of() {
	for d in usr/sbin usr/bin usr/lib/frr; do
		if [ -x "$R/$d/$1" ]; then echo "root/$d/$1"; return; fi
	done
	die "$1 is not in the packages"
}

# wrap PROGRAM FILE [BEFORE [AFTER]]: writes PREFIX/bin/PROGRAM, a wrapper that runs FILE. BEFORE
# is shell code that runs first, and AFTER is appended to the arguments.
wrap() {
	[ -x "$STAGE/$2" ] || die "$2 is not in the packages"
	# exec keeps the process id
	cat >"$STAGE/bin/$1" <<WRAP
#!/bin/sh
# written by install-server.sh
${3-}exec "$PREFIX/$ldso" --argv0 "$PREFIX/bin/$1" --library-path "$LIBS" "$PREFIX/$2" "\$@"${4-}
WRAP
	chmod 755 "$STAGE/bin/$1"
}
# Adds --no-defaults, so that the programs never read the system's /etc/mysql.
# shellcheck disable=SC2016 # the wrapper expands these variables
no_defaults='case ${1-} in --no-defaults|--defaults-file=*|--defaults-extra-file=*|--print-defaults|--login-path=*) ;; *) set -- --no-defaults "$@" ;; esac
'
SHARE=root/usr/share/mysql
[ -d "$STAGE/$SHARE/charsets" ] || SHARE=root/usr/share/mariadb
case $SERVER in
haproxy | frr | pdns) wrap "$DAEMON" "$(file_of "$DAEMON")" ;;
*)
	[ -d "$STAGE/$SHARE/charsets" ] || die "the packages contain no character sets"
	wrap "$DAEMON" "root/usr/sbin/$DAEMON" "$no_defaults" \
		" --basedir=$PREFIX/root/usr --plugin-dir=$PREFIX/$PLUG --lc-messages-dir=$PREFIX/$SHARE --character-sets-dir=$PREFIX/$SHARE/charsets"
	;;
esac
for t in $TOOLS; do
	case " $PLAIN " in *" $t "*) wrap "$t" "$(file_of "$t")" ;; *) wrap "$t" "$(file_of "$t")" "$no_defaults" ;; esac
done
if [ -x "$R/usr/bin/mysqlrouter" ]; then
	wrap mysqlrouter root/usr/bin/mysqlrouter '' " --DEFAULT.plugin_folder=$PREFIX/$ROUTING"
fi
if [ "$SERVER" = mariadb ]; then
	# mariadb-install-db is a script that expects the directory layout of an installed server.
	mkdir "$STAGE/sbin"
	ln -s "../bin/$DAEMON" "$STAGE/sbin/$DAEMON"
	ln -s root/usr/share "$STAGE/share"
	printf '#!/bin/sh\n# written by install-server.sh\nexec "%s" --basedir="%s" "$@"\n' \
		"$PREFIX/root/usr/bin/mariadb-install-db" "$PREFIX" >"$STAGE/bin/mariadb-install-db"
	chmod 755 "$STAGE/bin/mariadb-install-db"
fi

# ---- 3. verify the result before replacing PREFIX ---------------------------
SLIBS=$(printf '%s' "$LIBS" | sed "s#$PREFIX/#$STAGE/#g")
router=
[ ! -x "$STAGE/bin/mysqlrouter" ] || router="root/usr/bin/mysqlrouter $ROUTING/routing.so"
for f in $router; do         # MySQL Router is optional
	if [ -f "$STAGE/$f" ] && out=$("$STAGE/$ldso" --library-path "$SLIBS" --list "$STAGE/$f" 2>&1); then
		case $out in *'not found'*) ;; *) continue ;; esac
	fi
	log "MySQL Router $VERSION does not load ($f): continuing without it"
	rm -f "$STAGE/bin/mysqlrouter"
	break
done
# shellcheck disable=SC2086 # PLUGINS is a list
for f in $(for t in $DAEMON $TOOLS; do file_of "$t"; done) ${PLUGINS:+$(printf "$PLUG/%s.so " $PLUGINS)}; do
	[ -f "$STAGE/$f" ] || die "$f is missing from $NAME $VERSION"
	out=$("$STAGE/$ldso" --library-path "$SLIBS" --list "$STAGE/$f" 2>&1) || die "$f does not load: $out"
	case $out in *'not found'*) die "$f lacks libraries: $(printf '%s\n' "$out" | grep 'not found')" ;; esac
done
# shellcheck disable=SC2086
"$STAGE/$ldso" --library-path "$SLIBS" "$STAGE/$(file_of "$DAEMON")" $VERSION_FLAGS >"$WORK/v" 2>&1 ||
	die "$DAEMON does not run: $(cat "$WORK/v")"
case $(cat "$WORK/v") in
*[Mm]aria[Dd][Bb]*) is=mariadb ;; *HAProxy*) is=haproxy ;; bgpd*) is=frr ;; pdnsutil*) is=pdns ;; *) is=mysql ;;
esac
[ "$is" = "$SERVER" ] || die "this is not $NAME: $(cat "$WORK/v")"
printf '%s %s\nlayout %s\n' "$SERVER" "$VERSION" "$LAYOUT" >"$STAGE/VERSION"
cp "$WORK/debs/SHA256SUMS" "$STAGE/PACKAGES" 2>/dev/null || cp "$DEB_DIR/SHA256SUMS" "$STAGE/PACKAGES"

if [ -e "$PREFIX" ]; then mv "$PREFIX" "$STAGE.old"; fi
if ! mv "$STAGE" "$PREFIX"; then
	[ ! -e "$STAGE.old" ] || mv "$STAGE.old" "$PREFIX"
	die "cannot move the installation to $PREFIX"
fi
rm -rf "$STAGE.old"
# shellcheck disable=SC2086
"$PREFIX/bin/$DAEMON" $VERSION_FLAGS >/dev/null || die "$PREFIX/bin/$DAEMON does not run"
log "$NAME $VERSION installed in $PREFIX ($(du -sm "$PREFIX" | cut -f1) MiB); run it as $PREFIX/bin/$DAEMON"
