#   make demo          show a failover and a switchover of real servers (FLAVOR=mysql SERVICE=haproxy SITES=3 VERBOSE=1)
#   make build         bin/baton, and bin/baton-lab for `baton lab`
#   make test          go test ./..., and a real failover and switchover; needs no root
#   make lint          all linters (PKG=./internal/fence)
#   make test-system   lint, the race detector, servers, and the labs of each commit; as root (ONLY='TestClockJump_.*')
#   make test-full     the full suite in parts; hours, as root, and resumes when run again (PART=install)
#   make sim           simulate clusters and whole agents under random faults (SEEDS=1000 FROM=0)
#   make bench         the outage that clients see for each fault; NAME=list shows the other benchmarks
#   make docs          the manual as a searchable site in dist/site; needs Python 3.15 with venv
#   make packages      dist/*.deb and dist/*.rpm (without Git, set VERSION=1.2.0)
#   make install       install from source (PREFIX=/usr DESTDIR=); make uninstall keeps configuration and data
#   make release       archives, packages, SBOMs and checksums in dist/release (VERSION=1.2.0)
#   make clean         remove bin/ and dist/
#
# CONTRIBUTING.md has the longer test suites and the steps of a release.

# This comes first, because the rest needs a Unix shell.
system := $(if $(filter Windows_NT,$(OS)),Windows,$(shell uname -s))
linux_goals := $(filter demo test% bench% $(if $(filter linux,$(GOOS)),,all build),$(or $(MAKECMDGOALS),build))
ifneq ($(and $(filter-out Linux,$(system)),$(linux_goals)),)
$(error Baton needs Linux, so use a container: docker run --rm -it -v "$(CURDIR):/src:ro" golang:1.27 sh -c "cp -R /src /baton && make -C /baton $(linux_goals)")
endif

GO ?= go
export GO MAKE
# The same flags for the programs, the linters and the tests, so that they share the build cache.
export GOFLAGS     += -trimpath
export CGO_ENABLED := 0
# Debian installs servers and network tools in directories that only root has in PATH.
# scripts/setup.sh unpacks MariaDB and the missing tools into .cache.
export PATH := $(CURDIR)/.cache/mariadb-default/bin:$(PATH):/usr/sbin:/sbin:$(CURDIR)/.cache/tools/bin

BIN      := bin/baton
BUILD     = $(GO) build -trimpath -ldflags '-s -w $(shell scripts/version.sh ldflags)'
PROGRAMS := ./cmd/baton ./cmd/baton-lab

# These tools are pinned and built from source.
export STATICCHECK := $(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2
NFPM               := $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1
CYCLONEDX          := $(GO) run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
GOVULNCHECK        := $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0

.PHONY: all help build packages manual install uninstall clean demo release check-release draft-release vulncheck \
	test lint ci sim sim-mutants bench page

all: build

help:
	@sed -n '/^$$/q; s/^# \{0,1\}//p' Makefile

# --- Build ---------------------------------------------------------------------------------------

build:
	$(BUILD) -o $(dir $(BIN)) $(PROGRAMS)

# The architectures and formats of the packages.
ARCHES    ?= amd64 arm64
PACKAGERS ?= deb rpm

# The packages are reproducible: the same commit gives the same bytes.
packages: manual
	rm -f dist/*.deb dist/*.rpm
	@version=$$(scripts/version.sh) && for arch in $(ARCHES); do \
		echo "building the packages of version $$version for $$arch"; \
		GOOS=linux GOARCH=$$arch $(BUILD) -o dist/$$arch/ $(PROGRAMS) && \
		for packager in $(PACKAGERS); do for package in nfpm nfpm-lab; do \
			VERSION=$$version ARCH=$$arch BUILT=dist/$$arch SOURCE_DATE_EPOCH=$$(scripts/version.sh time) \
				$(NFPM) package --config packaging/$$package.yaml --packager $$packager --target dist || exit 1; \
		done; done || exit 1; \
	done

# Generates the man pages, shell completions and documentation that the packages contain.
manual:
	rm -rf dist/manual
	SOURCE_DATE_EPOCH=$$(scripts/version.sh time) $(GO) run ./packaging/manual dist/manual
	rm dist/manual/doc/examples/*.go
	GO=$(GO) scripts/licenses.sh >dist/manual/doc/third-party-licenses
	gzip -9n dist/manual/doc/third-party-licenses
	find dist/manual -exec touch -d @$$(scripts/version.sh time) {} +

.PHONY: docs
docs:
	scripts/build-site.sh

# Installation from source. DESTDIR is a staging directory for other package formats.
PREFIX  ?= /usr
DESTDIR ?=
root     = $(DESTDIR)$(PREFIX)

install: build manual
	install -D -m 755 -t $(root)/bin $(BIN) $(BIN)-lab
	install -d $(DESTDIR)/etc/baton $(root)/lib/systemd/system $(root)/share/man/man1 $(root)/share/man/man5
	for unit in baton.service baton@.service; do \
		sed 's|/usr/bin/baton|$(PREFIX)/bin/baton|' packaging/systemd/$$unit >$(root)/lib/systemd/system/$$unit || exit 1; \
	done
	for server in mariadb mysql mysqld; do \
		install -d $(root)/lib/systemd/system/$$server.service.d && \
		sed 's|/usr/bin/baton|$(PREFIX)/bin/baton|g' packaging/systemd/server.conf >$(root)/lib/systemd/system/$$server.service.d/baton.conf || exit 1; \
	done
	install -D -m 755 -t $(root)/share/baton docs/examples/restore/*.sh
	install -D -m 644 -t $(root)/lib/firewalld/services packaging/firewalld/baton.xml
	install -m 644 dist/manual/man1/* dist/manual/lab/man1/* $(root)/share/man/man1
	install -m 644 dist/manual/man5/* $(root)/share/man/man5
	install -D -m 644 dist/manual/completion/bash $(root)/share/bash-completion/completions/baton
	install -D -m 644 dist/manual/completion/zsh $(root)/share/zsh/site-functions/_baton
	install -D -m 644 dist/manual/completion/fish $(root)/share/fish/vendor_completions.d/baton.fish
	@[ -n "$(DESTDIR)" ] || systemctl daemon-reload 2>/dev/null || true

# Keeps the configuration and the data: /etc/baton and /var/lib/baton.
uninstall:
	rm -f $(root)/bin/baton $(root)/bin/baton-lab $(root)/lib/systemd/system/baton.service $(root)/lib/systemd/system/baton@.service \
		$(root)/lib/systemd/system/m*.service.d/baton.conf $(root)/lib/firewalld/services/baton.xml $(root)/share/baton/*-binlogs.sh \
		$(root)/share/man/man1/baton.1.gz $(root)/share/man/man1/baton-*.1.gz $(root)/share/man/man5/baton.yaml.5.gz \
		$(root)/share/bash-completion/completions/baton $(root)/share/zsh/site-functions/_baton $(root)/share/fish/vendor_completions.d/baton.fish
	@[ -n "$(DESTDIR)" ] || systemctl daemon-reload 2>/dev/null || true

clean:
	rm -rf bin dist

# The servers for the demo and the benchmarks: mariadb or mysql.
FLAVOR ?= mariadb

demo:
	@scripts/setup.sh demo $(FLAVOR) '$(SERVICE)' '$(SITES)'
	@$(MAKE) --silent --no-print-directory build
	@$(BIN) lab demo --name demo --flavor $(FLAVOR) $(if $(SERVICE),--service $(SERVICE)) $(if $(SITES),--sites $(SITES)) $(if $(VERBOSE),--verbose)

# --- Release -------------------------------------------------------------------------------------

release:
	@ARCHES='$(ARCHES)' CYCLONEDX='$(CYCLONEDX)' scripts/release.sh dist/release

check-release:
	@scripts/setup.sh check-release
	@scripts/check-release.sh

release_version = $(VERSION:v%=%)

draft-release:
	$(if $(wildcard dist/release/baton-$(release_version)-source.tar.gz),,$(error dist/release does not contain VERSION="$(VERSION)". Run make release with the same VERSION first))
	cd dist/release && sha256sum --check --quiet SHA256SUMS
	gh release create 'v$(release_version)' --draft --verify-tag $(if $(findstring -,$(VERSION)),--prerelease) \
		--title 'Baton $(release_version)' --notes 'CHANGELOG.md lists the changes, and docs/start/upgrade.md the upgrade steps.' dist/release/*

vulncheck:
	$(GOVULNCHECK) $(if $(VULNDB),-db '$(VULNDB)') $(PROGRAMS) ./client/...

# --- Test ----------------------------------------------------------------------------------------

test:
	@scripts/test.sh basic

# test-system, and the other suites of scripts/test.sh.
test-%:
	@scripts/test.sh $*

ci:
	.ci/run

lint:
	scripts/lint.sh $(addprefix ./,$(PKG:./%=%))

# The number of seeds to simulate, and the first seed.
SEEDS ?= 1000
FROM  ?= 0
# The same for whole agents, which are slower. The current time gives each run new seeds.
AGENT_SEEDS ?= $(shell expr $(SEEDS) / 20 + 1)
AGENT_FROM  ?= $(shell date +%s)

sim:
	$(GO) run ./test/sim/run -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -reports -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -operations -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -release -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -two-hosts -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -two-hosts -service -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -replacement -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -service -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -recovery -seeds $(SEEDS) -from $(FROM)
	$(GO) run ./test/sim/run -recovery -service -seeds $(SEEDS) -from $(FROM)
	$(GO) test ./test/wholeagent -v -count 1 -timeout $(AGENT_SEEDS)0m -run '(Random|Sustained)Faults' -seeds $(AGENT_SEEDS) -from $(AGENT_FROM)

# --- Benchmarks ----------------------------------------------------------------------------------

# Some systems set NAME in the environment. This assignment overrides that, but not the command line.
NAME := outage

bench:
	@scripts/bench.sh '$(NAME)'

bench-%:
	@scripts/bench.sh $*

# --- Names that the manual has used --------------------------------------------------------------

page: test-browser
sim-mutants: test-mutants
