# make quick      does it build, and do the decisions still hold? no root, no servers
# make build      bin/baton, and bin/baton-lab for `baton lab`
# make packages   dist/*.deb and dist/*.rpm (VERSION=1.2.0 where there is no git to ask)
# make install    for those who build themselves: DESTDIR= PREFIX=/usr
# make demo       a crash and a switchover, shown on a lab (FLAVOR=mysql: of MySQL)
# make test       everything that must pass before a change goes in
# make test-all   the same again and again, and all faults many times
# make test-load  the load tests at production size, with default settings (ONLY=Saturation: one of them)
# make sim        whole clusters under random faults in virtual time: SEEDS=1000 FROM=0
# make page       the web page in a real browser: brings Chromium and Playwright
# make examples   the Ansible role, the user data for cloud-init, and the move from keepalived, on Debian hosts
# make bench      outages as clients see them, next to keepalived
# make bench-load  failover, switchover and throughput under sysbench: FLAVOR=mysql RUNS=3 ONLY=outage,lag
# make bench-stock  the same on Debian hosts with systemd, with Baton's defaults
# make bench-clients  how long drivers and pools are away: ONLY=hikari,pymysql FAULTS=crash WAYS=address RUNS=3

GO       ?= go
BIN      := bin/baton
BUILD     = CGO_ENABLED=0 $(GO) build -trimpath -ldflags '-s -w $(shell scripts/version.sh ldflags)'
PROGRAMS := ./cmd/baton ./cmd/baton-lab
# Of all three modules in go.work.
PACKAGES := ./... ./client/... ./test/client/...

# Pinned, and built from source like everything else.
STATICCHECK := $(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2
NFPM        := $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0

# Packages where goroutines meet.
RACE := ./client ./test/client ./test/lab/load/... \
	./internal/agent/... ./internal/api/... ./internal/cli/... ./internal/coord/peer/... ./internal/coord/store/... \
	./internal/endpoint/dns/server/... ./internal/endpoint/routing/bfd/... ./internal/monitor/probe/... \
	./internal/monitor/timeline/... ./internal/ops/drill ./internal/platform/proc/... ./internal/platform/realtime/...

# Packages whose tests only calculate: nothing disturbs them, and they wait for nothing.
PURE      := ./internal/core/... ./test/sim/...
PURE_RACE := ./internal/config/...

# Of all others one test binary runs after the other: servers and timers of two would
# disturb each other. The next one is compiled and linked meanwhile, and gives way. What
# go prints as a package's time contains its wait for the one before, and so does the time
# after which go kills it, a minute after -timeout: that is enough for two slow ones. They
# are not vetted once more: make lint does that, and more thoroughly.
ALONE := -p 2 -vet=off -timeout 8m -toolexec 'nice -n 10' -exec 'flock -o $(CURDIR)'

E2E      := ./test/e2e/
STOCK    := ./test/systemd/e2e/
NOT_E2E   = $$($(GO) list $(PACKAGES) | grep -v /e2e$$)
# GoBGP writes variables of its package whenever a speaker starts. An agent has one, the
# tests of that package have several in one process.
RACED     = $$($(GO) list $(PACKAGES) | grep -v -e /e2e$$ -e /internal/endpoint/routing/bgp$$)

# What servers the demo and the benchmarks are about: mariadb or mysql.
FLAVOR ?= mariadb

# What speaks to MariaDB is tested on a second version, too, where setup.sh has unpacked one:
# that of Debian 13.
NEWER     := $(wildcard $(CURDIR)/.cache/mariadb/bin/mariadbd)
ON_NEWER   = BATON_MARIADBD=$(NEWER) BATON_BINARY=$(CURDIR)/$(BIN) $(GO) test -count 1
SERVERS   := ./internal/db/binlog/txreport ./internal/db/binlog/backfill ./internal/db/datadir ./internal/db/mariadb ./internal/ops/preflight
MOST      := TestFailover_PrimaryFaults$$/^(crash|power|freeze|agent-kill|partition)$$|TestSwitchoverUnderLoad$$|TestReclone_Replica$$

# Likewise the versions of MySQL that most people run. In `make test` the faults that matter
# most happen on 8.4, and what else needs a lab of MySQL runs on Debian's.
MYSQL_8_0 := $(wildcard $(CURDIR)/.cache/mysql-8.0/bin/mysqld)
MYSQL_8_4 := $(wildcard $(CURDIR)/.cache/mysql-8.4/bin/mysqld)
OLDER     := $(MYSQL_8_0) $(MYSQL_8_4)
ON_BOTH   := TestBackfill_RecoversUnreplicatedWrites|TestInvalidRequests_RejectedWithoutChanges|TestFailover_FrozenSourceDoesNotDelayStopReplica|TestReclone_DivergedOldPrimary

# Likewise HAProxy, and in .cache FRR and PowerDNS.
PROXIES   := $(wildcard $(CURDIR)/.cache/haproxy/bin/haproxy)

# How often `make test-all` tries what `make test` tries once.
REPEAT ?= 10
RUNS   ?= 10
FAULTS ?= crash power link freeze agent-kill agent-freeze partition partition-nodes partition-split switchover store-leader

# Of the simulator: how many seeds, beginning with which.
SEEDS  ?= 1000
FROM   ?= 0

.PHONY: all help quick build packages manual install uninstall build-all arm64 setup demo lint unit race e2e newer newer-proxies newer-all older older-all stock examples images pure calculated tested test test-all test-load page sim sim-mutants bench bench-load bench-keepalived bench-stock bench-clients clean

all: build

help:
	@sed -n '/^$$/q; s/^# //p' Makefile

quick:
	$(GO) build $(PACKAGES)
	$(GO) test ./internal ./internal/core/... ./internal/agent/executor ./internal/monitor/reasons

build:
	$(BUILD) -o $(dir $(BIN)) $(PROGRAMS)

# For which processors packages are made, and for which package managers.
ARCHES    ?= amd64 arm64
PACKAGERS ?= deb rpm

# The same commit makes the same bytes.
packages: manual
	rm -f dist/*.deb dist/*.rpm
	@version=$$(scripts/version.sh) && for arch in $(ARCHES); do \
		echo "packages of version $$version for $$arch"; \
		GOOS=linux GOARCH=$$arch $(BUILD) -o dist/$$arch/ $(PROGRAMS) && \
		for packager in $(PACKAGERS); do for package in nfpm nfpm-lab; do \
			VERSION=$$version ARCH=$$arch BUILT=dist/$$arch SOURCE_DATE_EPOCH=$$(scripts/version.sh time) \
				$(NFPM) package --config packaging/$$package.yaml --packager $$packager --target dist || exit 1; \
		done; done || exit 1; \
	done

# Manual pages, completions and documentation as packages have them.
manual:
	rm -rf dist/manual
	SOURCE_DATE_EPOCH=$$(scripts/version.sh time) $(GO) run ./packaging/manual dist/manual
	cp -r docs/. dist/manual/doc
	GO=$(GO) scripts/licenses.sh >dist/manual/doc/third-party-licenses
	gzip -9n dist/manual/doc/third-party-licenses
	find dist/manual -exec touch -d @$$(scripts/version.sh time) {} +

# For those who build themselves. DESTDIR= is for whoever packs it otherwise.
PREFIX  ?= /usr
DESTDIR ?=
place    = $(DESTDIR)$(PREFIX)

install: build manual
	install -D -m 755 -t $(place)/bin $(BIN) $(BIN)-lab
	install -d $(DESTDIR)/etc/baton $(place)/lib/systemd/system $(place)/share/man/man1 $(place)/share/man/man5
	sed 's|/usr/bin/baton|$(PREFIX)/bin/baton|' packaging/systemd/baton.service >$(place)/lib/systemd/system/baton.service
	for server in mariadb mysql mysqld; do \
		install -d $(place)/lib/systemd/system/$$server.service.d && \
		sed 's|/usr/bin/baton|$(PREFIX)/bin/baton|g' packaging/systemd/server.conf >$(place)/lib/systemd/system/$$server.service.d/baton.conf || exit 1; \
	done
	install -m 644 dist/manual/man1/* dist/manual/lab/man1/* $(place)/share/man/man1
	install -m 644 dist/manual/man5/* $(place)/share/man/man5
	install -D -m 644 dist/manual/completion/bash $(place)/share/bash-completion/completions/baton
	install -D -m 644 dist/manual/completion/zsh $(place)/share/zsh/site-functions/_baton
	install -D -m 644 dist/manual/completion/fish $(place)/share/fish/vendor_completions.d/baton.fish
	@[ -n "$(DESTDIR)" ] || systemctl daemon-reload 2>/dev/null || true

# What people and agents wrote stays: /etc/baton, /var/lib/baton.
uninstall:
	rm -f $(place)/bin/baton $(place)/bin/baton-lab $(place)/lib/systemd/system/baton.service $(place)/lib/systemd/system/m*.service.d/baton.conf \
		$(place)/share/man/man1/baton.1.gz $(place)/share/man/man1/baton-*.1.gz $(place)/share/man/man5/baton.yaml.5.gz \
		$(place)/share/bash-completion/completions/baton $(place)/share/zsh/site-functions/_baton $(place)/share/fish/vendor_completions.d/baton.fish
	@[ -n "$(DESTDIR)" ] || systemctl daemon-reload 2>/dev/null || true

build-all:
	GOOS=linux GOARCH=amd64 $(BUILD) -o dist/amd64/ $(PROGRAMS)
	GOOS=linux GOARCH=arm64 $(BUILD) -o dist/arm64/ $(PROGRAMS)

# Only whether it can be built: a minute and a half the first time, then nothing.
arm64:
	GOOS=linux GOARCH=arm64 $(BUILD) -o /dev/null $(PROGRAMS)

demo:
	scripts/setup.sh demo $(FLAVOR)
	$(MAKE) --no-print-directory build
	$(BIN) lab demo --name demo --flavor $(FLAVOR)

lint:
	@bad=$$(gofmt -l cmd internal test packaging client 2>/dev/null); if [ -n "$$bad" ]; then echo "not formatted, run gofmt -w: $$bad"; exit 1; fi
	$(GO) vet $(PACKAGES)
	GOWORK=off $(GO) vet -C client ./... # with the oldest driver that it supports
	$(STATICCHECK) $(PACKAGES)

# What the race detector runs is not run without it as well; make test-all does both.
unit:
	$(GO) test $(ALONE) $$($(GO) list $(PACKAGES) | grep -vxF "$$($(GO) list $(E2E) $(STOCK) $(RACE) $(PURE) $(PURE_RACE))")

# A process under the detector sleeps for a second when it ends, and tests start many.
race:
	CGO_ENABLED=1 GORACE=atexit_sleep_ms=20 $(GO) test $(ALONE) -race $(RACE)

# Two labs at a time, for tests that say so.
e2e: build
	BATON_BINARY=$(CURDIR)/$(BIN) BATON_E2E_MYSQLD=$(MYSQL_8_4) $(GO) test -count 1 -vet=off -parallel 2 -timeout 55m $(E2E)

# Baton from its package on Debian hosts as they are installed, with systemd.
stock:
	$(MAKE) --no-print-directory packages ARCHES=amd64 PACKAGERS=deb
	$(GO) test -count 1 -vet=off -timeout 25m $(STOCK)

# Clusters that the examples install there, and one that is taken over from keepalived.
examples:
	scripts/setup.sh test
	$(MAKE) --no-print-directory packages ARCHES=amd64 PACKAGERS=deb
	BATON_STOCK_EXAMPLES=yes $(GO) test -count 1 -vet=off -timeout 25m -v -run 'TestAnsibleExample_InstallsClusterIdempotently|TestCloudInitExample_CreatesCluster|TestTheMove' $(STOCK)

# Outages there as clients see them, with Baton's defaults.
bench-stock:
	scripts/setup.sh test
	$(MAKE) --no-print-directory packages ARCHES=amd64 PACKAGERS=deb
	BATON_STOCK_OUTAGES=$(RUNS) $(GO) test -count 1 -vet=off -timeout 3h -v -run TestOutages_MeasureDowntimePerFault $(STOCK)

# What those hosts are made from: once, and then nothing.
images:
	$(GO) run ./test/systemd/run image bookworm trixie

newer: build newer-proxies
ifneq ($(NEWER),)
	$(ON_NEWER) $(ALONE) -skip 'MySQL|/mysql' $(SERVERS)
	$(ON_NEWER) -vet=off -timeout 10m -run '$(MOST)' $(E2E)
endif

newer-proxies:
ifneq ($(PROXIES),)
	BATON_HAPROXY=$(PROXIES) $(GO) test -count 1 -vet=off ./internal/endpoint/proxy/haproxy
endif
ifneq ($(wildcard .cache/frr/bin),)
	PATH=$(CURDIR)/.cache/frr/bin:$$PATH $(GO) test -count 1 -vet=off ./internal/endpoint/routing/frr
endif
ifneq ($(wildcard .cache/pdns/bin),)
	PATH=$(CURDIR)/.cache/pdns/bin:$$PATH $(GO) test -count 1 -vet=off -run '(TestEndpoint_WithRealNameServers|PowerDNS)/powerdns' ./internal/endpoint/dns/rfc2136
endif

newer-all: build newer-proxies
ifneq ($(NEWER),)
	$(ON_NEWER) -p 1 -timeout 1h -skip 'MySQL|/mysql' $(SERVERS)
	$(ON_NEWER) -v -parallel 1 -timeout 2h -skip 'MySQL|/mysql' $(E2E)
endif

older: build
	@for server in $(OLDER); do \
		echo "on $$server" && \
		BATON_MYSQLD=$$server $(GO) test -count 1 $(ALONE) ./internal/db/mysql || exit 1; \
	done

older-all: build
	@for server in $(OLDER); do \
		echo "on $$server" && export BATON_MYSQLD=$$server BATON_BINARY=$(CURDIR)/$(BIN) BATON_E2E_MYSQL=all && \
		$(GO) test -count 1 -p 1 -timeout 1h ./internal/db/mysql ./internal/ops/setup $(filter-out %/mariadb,$(SERVERS)) && \
		$(GO) test -v -count 1 -parallel 1 -timeout 2h -run '^(TestOnMySQL|TestReclone_EmptyMySQLNode)$$|^($(ON_BOTH))$$/^mysql' $(E2E) || exit 1; \
	done

pure:
	$(GO) test -p 1 -vet=off -timeout 14m $(PURE)
	CGO_ENABLED=1 $(GO) test -p 1 -vet=off -race -timeout 14m $(PURE_RACE)

# What only calculates goes on at the lowest priority beside the tests that mostly wait
# for servers.
calculated:
	nice -n 19 $(MAKE) --no-print-directory -j1 images arm64 lint pure

tested:
	$(MAKE) --no-print-directory -j1 unit race e2e newer older stock

test:
	scripts/setup.sh test
	$(MAKE) --no-print-directory build
	$(MAKE) --no-print-directory -j2 --output-sync=line calculated tested
	@echo 'make test passed. Left to make test-all: every package $(REPEAT) times with the race detector,'
	@echo 'every fault $(REPEAT) times and all of them on MySQL.'
	@scripts/servers-tested.sh

page: build
	scripts/setup.sh page
	mkdir -p .cache/browser && cp internal/api/web/browser/package*.json .cache/browser/ && cd .cache/browser && npm ci --silent
	BATON_BROWSER=$(CURDIR)/.cache/browser $(GO) test -v -count 1 -vet=off -run InARealBrowser ./internal/api/web
	BATON_BINARY=$(CURDIR)/$(BIN) $(GO) test -v -count 1 -vet=off -run TestWebUI_InRealBrowser $(E2E)

test-all:
	scripts/setup.sh test
	$(MAKE) --no-print-directory build-all build lint
	$(GO) test -p 1 -count $(REPEAT) -timeout 2h $(NOT_E2E)
	CGO_ENABLED=1 $(GO) test -p 1 -race -count $(REPEAT) -timeout 2h $(RACED)
	BATON_BINARY=$(CURDIR)/$(BIN) BATON_E2E_RUNS=$(REPEAT) BATON_E2E_DEATHS=all BATON_E2E_MYSQL=all $(GO) test -v -count 1 -parallel 1 -timeout 6h $(E2E)
	$(MAKE) --no-print-directory packages ARCHES=amd64 PACKAGERS=deb
	$(GO) test -v -count $(REPEAT) -timeout 4h $(STOCK)
	$(MAKE) --no-print-directory newer-all older-all
	@scripts/servers-tested.sh

# One lab at a time: these tests use the whole machine, and log their figures.
test-load:
	scripts/setup.sh test
	$(MAKE) --no-print-directory build
	BATON_BINARY=$(CURDIR)/$(BIN) BATON_E2E_FULL_SIZE=1 $(GO) test -v -count 1 -vet=off -parallel 1 -timeout 4h -run '^TestLoad_$(ONLY)' $(E2E)

sim:
	$(GO) run ./test/sim/run -seeds $(SEEDS) -from $(FROM)

# Mistakes planted in the production code, each of which must be found.
sim-mutants:
	BATON_MUTANTS=1 $(GO) test -count 1 -timeout 2h -v ./test/sim/mutants

bench:
	scripts/setup.sh bench $(FLAVOR)
	$(MAKE) --no-print-directory build
	@for fault in $(FAULTS); do $(BIN) lab bench --name bench --flavor $(FLAVOR) --runs $(RUNS) --fault $$fault || exit 1; done

bench-load:
	scripts/setup.sh bench $(FLAVOR)
	$(MAKE) --no-print-directory build
	$(BIN) lab bench --name bench --flavor $(FLAVOR) --workload sysbench --defaults --runs $(or $(call given,RUNS),3) $(if $(ONLY),--measure $(ONLY))

bench-keepalived:
	scripts/setup.sh bench
	$(MAKE) --no-print-directory build
	@for fault in crash power link freeze partition switchover; do $(BIN) lab bench --name benchk --with keepalived --runs $(RUNS) --fault $$fault || exit 1; done

# Of a variable what somebody gave, not this file's default.
given = $(if $(filter file undefined,$(origin $(1))),,$($(1)))

# Programs in their own languages, which are installed below .cache; JSON= names a file for all figures.
bench-clients:
	scripts/setup.sh clients $(FLAVOR)
	$(MAKE) --no-print-directory build
	scripts/install-drivers.sh
	$(GO) run ./test/lab/drivers/run -binary $(BIN) -flavor $(FLAVOR) -only '$(ONLY)' -ways '$(WAYS)' \
		-settings '$(SETTINGS)' -faults '$(call given,FAULTS)' -runs $(or $(call given,RUNS),3) -save '$(JSON)'

clean:
	rm -rf bin dist
