#!/usr/bin/env bash
# test.sh SUITE
#
# Runs a test suite: the function suite_SUITE. Call it through `make test` or `make test-SUITE`, which
# set the environment. A suite continues after a failed step, and ends with a summary.
# shellcheck disable=SC2317 # the functions are called by name
set -uo pipefail
cd "$(dirname "$0")/.." || exit

go=${GO:-go}
gotestsum_version=v1.13.0
gotestsum=$PWD/.cache/gotestsum-$gotestsum_version/gotestsum
export BATON_BINARY=$PWD/bin/baton
# By default each process with the race detector sleeps for one second when it exits, and tests start many.
export GORACE=atexit_sleep_ms=20

# --- steps --------------------------------------------------------------------

# step TITLE COMMAND...: runs the command and records its result for the summary.
step() {
	local title=$1 start=$SECONDS result=ok
	echo "=== $title"
	"${@:2}" || result=FAILED
	printf '  %-6s %5d s  %s\n' "$result" $((SECONDS - start)) "$title" >>"$results/steps"
	[[ $result == ok ]]
}

run_make() { "${MAKE:-make}" --silent --no-print-directory "$@"; }

runner() { "$go" run ./test/runner "$@"; }

build_programs() {
	run_make build && { [[ -x $gotestsum ]] || GOBIN=${gotestsum%/*} "$go" install "gotest.tools/gotestsum@$gotestsum_version"; }
}

# prepare TARGET: sets up the machine and builds the programs. No test can run if that fails.
prepare() {
	step 'set-up' scripts/setup.sh "$1" || exit
	step 'build (a few minutes the first time)' build_programs || exit
}

# go_test ARGUMENT...: runs go test, and keeps its events for the summary. make lint runs go vet.
go_test() {
	local format=pkgname
	[[ -z ${VERBOSE:-} ]] || format=standard-verbose
	"$gotestsum" --format "$format" --format-hide-empty-pkg --hide-summary skipped --jsonfile "$(mktemp -p "$results" XXXXXX.json)" \
		--raw-command -- "$go" test -json -vet=off "$@"
}

race_test() { CGO_ENABLED=1 go_test -race -tags integration -count 1 -timeout 1h "$@"; }

# lab_test ARGUMENT...: runs one lab at a time, with its log.
lab_test() { VERBOSE=1 go_test -tags lab -count 1 -parallel 1 -timeout 8h "$@"; }

# Prints the directory for the servers' data. Memory is preferred, because one test's writes to a shared
# disk can stall the servers of all other tests for seconds.
data_dir() {
	local needed_kib=$((12 * 1024 * 1024))
	if [[ -z ${TMPDIR:-} ]] && findmnt -t tmpfs -O rw /dev/shm -no OPTIONS | grep -qv noexec &&
		(($(df -k --output=avail /dev/shm | tail -1) >= needed_kib)); then
		echo /dev/shm
	else
		echo "${TMPDIR:-/tmp}"
	fi
}

# integration_tests race|plain serial|parallel [FLAG...]: tests one group of packages in test/runner/plan.go.
integration_tests() {
	local race=0 serial=0 jobs=2 count=-count=1 packages
	[[ $1 == plain ]] || race=1
	[[ $2 == parallel ]] || serial=1 jobs=1
	# This group only computes, so Go may reuse its results. The others also depend on the machine.
	((race || serial)) || count=
	local tmp=${TMPDIR:-/tmp}
	((serial || !race)) || tmp=$(data_dir)
	mapfile -t packages < <(runner packages -race=$race -serial=$serial)
	((${#packages[@]} > 0)) &&
		TMPDIR=$tmp CGO_ENABLED=$race go_test -race=$race -tags integration -p $jobs ${count:+"$count"} -timeout 40m "${@:3}" "${packages[@]}"
}

# pool [NAME...]: the main faults run on MySQL 8.4, and the other MySQL lab tests on Debian's version.
pool() {
	local mysqld=$PWD/.cache/mysql-8.4/bin/mysqld
	[[ -x $mysqld ]] || mysqld=
	BATON_E2E_MYSQLD=$mysqld BATON_BROWSER=test runner pool -data-dir "$(data_dir)" ${SLOTS:+-slots "$SLOTS"} ${VERBOSE:+-v} "$@"
}

# prepare_labs [PART...]: builds what the lab tests would otherwise build beside other labs.
prepare_labs() {
	local images=(bookworm) releases=newest
	if [[ $* != commit ]]; then
		images+=(trixie containers) releases=all
		step 'browser packages' scripts/browser.sh install
	fi
	step 'systemd images' "$go" run ./test/systemd/run image "${images[@]}"
	step 'released versions' runner build-releases $releases
	build_deb
}

build_deb() { step 'deb package' run_make packages ARCHES=amd64 PACKAGERS=deb; }

build_arm64() { step 'build for arm64' env GOARCH=arm64 nice -n 19 "$go" build -o /dev/null ./cmd/...; }

# --- suites -------------------------------------------------------------------

suite_basic() {
	prepare test
	unit_tests
	step 'failover and switchover' lab_test -run TestDemo_FailsOverInBestMode ./test/demo
}

# Many tests wait for timers, so there are more jobs than cores.
unit_tests() { step 'go test ./...' go_test -p $(($(nproc) + 2)) work; }

# Nothing runs beside the pool, because a busy machine could cause failovers.
suite_system() {
	[[ -z ${ONLY:-} ]] || runner pool -list "$ONLY" || exit
	prepare test-system
	if [[ -n ${ONLY:-} ]]; then
		prepare_labs
		step 'pool' pool "$ONLY"
		return
	fi
	package_checks
	prepare_labs commit
	step 'labs of each commit' pool
	scripts/report-missing-servers.sh
}

# Work that only computes runs at a lower priority, beside tests that mostly wait. A pipeline runs the
# two sides concurrently: unlike a background job, it also receives an interrupt.
package_checks() {
	local -x GOGC=300 # the CPU limits these steps, so they collect garbage as rarely as the labs do
	{
		renice -n 10 -p "$BASHPID" >/dev/null
		step 'long simulations and packages without goroutines' integration_tests plain parallel
		step 'lint' run_make lint
	} >&2 | {
		step 'integration tests' integration_tests race parallel
		step 'integration tests with short timers' integration_tests race serial
		step 'BGP and packaging' integration_tests plain serial
	}
}

# Lint and all tests outside the pool.
suite_packages() {
	prepare test-system
	unit_tests
	package_checks
	build_arm64
}

# Runs the parts in PART, or all, in one pool. The results are kept in RESULTS, so another run on the same
# source resumes. The logs of the servers and agents of failed labs stay in .cache.
suite_full() {
	local parts saved=${RESULTS:-test/runner/results}
	# shellcheck source=scripts/require-all.sh
	source scripts/require-all.sh
	read -ra parts <<<"${PART:-$(runner parts)}"
	runner pool -list -part "${parts[*]}" >/dev/null || exit
	prepare test-system
	[[ " ${parts[*]} " != *' commit '* ]] || step 'lint and packages' runner package-checks "$saved" scripts/test.sh packages
	step 'moto' scripts/setup.sh moto
	prepare_labs "${parts[@]}"
	export BATON_E2E_LOGS=${BATON_E2E_LOGS:-$PWD/.cache/failed-labs}
	mkdir -p "$BATON_E2E_LOGS" || exit
	step 'labs' pool -results "$saved" -part "${parts[*]}"
	step 'results of the parts' runner results "$saved" "${parts[@]}"
}

suite_layouts() { ONLY='TestLayouts_.* TestFirewalls_.*' suite_system; }

suite_browser() {
	prepare test-browser
	step 'browser packages' scripts/browser.sh install && step 'web UI' pool '.*RealBrowser.* TestWebUI_.*'
}

suite_mutants() {
	step 'mutants' "$go" test -v -tags lab -count 1 -timeout 2h ./test/sim/mutants
}

suite_kernels() {
	local kernels
	read -ra kernels <<<"${KERNELS:-6.1 5.10}"
	step 'set-up' scripts/setup.sh test-kernels && step 'kernels' scripts/test-kernels.sh "${kernels[@]}"
}

suite_load() {
	runner pool -list "TestLoad_${ONLY:-}.*" >/dev/null || exit
	prepare test-system
	BATON_E2E_FULL_SIZE=1 step 'load tests' lab_test -run "^TestLoad_${ONLY:-}.*" ./test/e2e
}

# Runs every test and every fault REPEAT times, and then the database tests on all server versions.
suite_all() {
	local repeat=${REPEAT:-10} group
	prepare test-system
	build_arm64
	step 'lint' run_make lint
	# The race detector changes the timing, so the packages also run without it.
	step 'packages' go_test -tags integration -p 1 -count "$repeat" -timeout 2h work
	for group in parallel serial; do
		step "$group packages with the race detector" integration_tests race $group -count "$repeat" -timeout 2h
	done
	step 'moto' scripts/setup.sh moto
	BATON_E2E_RUNS=$repeat BATON_ALL_CASES=1 step 'labs' lab_test -p 1 ./test/e2e ./test/demo
	build_deb
	step 'systemd hosts' lab_test -count "$repeat" ./test/systemd/e2e
	suite_browser
	suite_mutants
	step 'newer proxies and name servers' pool 'internal/endpoint/.*'
	scripts/setup.sh mysql-8.0.19 # the oldest supported 8.0, which has only the old replication names
	(test_newer_mariadb)
	for series in 8.0 8.4 5.7 8.0.19; do (test_mysql $series); done
	scripts/report-missing-servers.sh
}

database_packages=(./internal/db/binlog/{txreport,backfill,digest} ./internal/db/datadir ./internal/ops/preflight)

test_newer_mariadb() {
	export BATON_MARIADBD=$PWD/.cache/mariadb/bin/mariadbd
	[[ -x $BATON_MARIADBD ]] || return
	step 'packages on MariaDB 11.8' race_test "${database_packages[@]}" ./internal/db/mariadb
	step 'labs on MariaDB 11.8' lab_test -skip 'MySQL|/mysql' ./test/e2e
}

# test_mysql SERIES
test_mysql() {
	local tests='TestMainScenarios_PassOnMySQL|TestSwitchoverUnderLoad_InterruptsNoConnectOrLoginOnMySQL|TestReclone_ProvisionsEmptyMySQLNode'
	export BATON_MYSQLD=$PWD/.cache/mysql-$1/bin/mysqld
	[[ -x $BATON_MYSQLD ]] || return
	case $1 in
	5.7)
		tests='TestSetup_AdoptsOldSemiSyncPluginsWithoutRestart|TestBinaryLog_IsResetOnlyIfMySQLServerIsEmpty|TestAccounts_PasswordsCanBeRotated/mysql'
		step "packages on MySQL $1" race_test ./internal/db/{mysql,binlog/backfill,binlog/digest}
		step "setup on MySQL $1" race_test -run "$tests" ./internal/ops/setup
		return # the lab tests for 5.7 select the version themselves
		;;
	8.0.19)
		step "packages on MySQL $1" race_test ./internal/db/{mysql,binlog/backfill,binlog/txreport} ./internal/ops/setup
		step "connector on MySQL $1" race_test -run TestServerList_ReadsLagOnOldMySQL ./test/client
		;;
	*)
		export BATON_ALL_CASES=1
		step "packages on MySQL $1" race_test "${database_packages[@]}" ./internal/db/mysql ./internal/ops/setup
		tests+='|TestOtherScenarios_PassOnMySQL|(TestBackfill_RecoversUnreplicatedWrites|TestInvalidRequests_RejectedWithoutChanges'
		tests+='|TestFailover_FrozenSourceDoesNotDelayStopReplica|TestReclone_RecoversDivergedOldPrimary)/^mysql'
		;;
	esac
	step "labs on MySQL $1" lab_test -run "$tests" ./test/e2e
}

suite=suite_${1:-}
if ! declare -F "$suite" >/dev/null; then
	echo "test: there is no suite '${1:-}'; use one of: $(compgen -A function suite_ | sed 's/^suite_/test-/; s/-basic//' | xargs)" >&2
	exit 2
fi
results=$(mktemp -d) || exit
trap 'rm -rf "$results"' EXIT
trap 'exit 130' INT
"$suite"

if compgen -G "$results/*.json" >/dev/null; then runner summary "$results"/*.json; fi
printf '\nSummary (%d s):\n' "$SECONDS"
cat "$results/steps" || exit
! grep -q '^  FAILED' "$results/steps"
