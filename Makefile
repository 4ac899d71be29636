# The entry point for building, testing and releasing. `make` without a target prints the help.

# The number from the source and the commit, as in 1.2.0+0123abcd.
VERSION ?= $(shell sed -n 's/^const versionNumber = "\(.*\)"/\1/p' internal/cli/version.go)$(addprefix +,$(shell \
	git describe --always --exclude '*' --abbrev=8 --dirty=.dirty 2>/dev/null))
LDFLAGS := -s -w -X github.com/quorate/quorate/internal/cli.Version=$(VERSION)
# The commit of the latest release, from which a cluster can be upgraded node by node.
export LAST_RELEASE := 3d078216

# The build cache holds a package once for each set of compiler settings. All targets use these settings, so that
# they share their compiled packages. Only the race detector and the simulation's runtime need copies of their own.
export CGO_ENABLED := 0
settings := -trimpath -gcflags=all=-dwarf=false
# The compiler is faster if it collects garbage only when memory is short.
fast_gc := env GOGC=off GOMEMLIMIT=1GiB
settings += '-toolexec=$(fast_gc)'
export GOFLAGS := $(filter-out $(settings),$(shell go env GOFLAGS)) $(settings)
# Maven runs only briefly, so the JVM's optimizing compiler costs more time than it saves.
export MAVEN_OPTS += -XX:TieredStopAtLevel=1 -XX:+UseSerialGC

.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

##@ Everyday work
.PHONY: help build run test check unit race lint fmt dist vulncheck clean

help:
	@awk -F':.*## ' '/^##@ /{printf "\n%s\n", substr($$0, 5)} /^[a-z0-9-]+:.*## /{printf "  make %-13s %s\n", $$1, $$2}' Makefile

build: ## build the static binary bin/quorate
	@./scripts/build.sh -ldflags '$(LDFLAGS)' -o bin/quorate
	@ln -sf quorate bin/activemq

run: build ## build and run a three-node cluster on loopback; Ctrl-C stops it
	./bin/quorate demo

# Tests of real processes mostly wait, so the stages that need only the processor run beside them, at a lower priority.
test: stages := build core unit simulation
test: ## test the packages, simulated clusters and real processes; needs only Go
check: stages := deps build e2e race lint seeds
check: ## install what the other tests need (Debian), lint, and run those tests
test check:
	@./scripts/stage.sh .cache/$@ begin && $(MAKE) -k -j3 level=$@ $(addprefix stage-,$(stages)); \
	./scripts/stage.sh .cache/$@ summary $(stages)
stage-core stage-unit: stage-build
stage-e2e stage-race stage-lint stage-seeds: stage-deps stage-build
# -o keeps a stage from repeating the stages deps and build.
stage-%:
	@./scripts/stage.sh .cache/$(level) run $* $(MAKE) $(addprefix -o ,$(filter-out $*,deps build)) $*

# Randomized tests use a fixed seed. Set QUORATE_SEED to try another.
unit race core e2e simulation seeds: export QUORATE_SEED ?= 1
# $(call packages,GROUP...) lists groups into which scripts/packages.sh divides the tests.
packages = $(or $(shell ./scripts/packages.sh $(1)),$(error the group $(1) has no packages))
# Go caches the results of the package tests, so a package runs again only after a change that can affect it.
package_test := nice -n 4 go test -vet=off -p 3 -parallel 4 -timeout 30m

unit: ## run the package tests, or only those of PACKAGES
	@$(package_test) $(or $(PACKAGES),$(call packages,concurrent sequential))

# By default, the race detector delays the exit of each test binary by one second. It also maps new memory for each
# allocation of a large message, which costs a tenth of the processor time in the broker's tests.
race: export GORACE ?= atexit_sleep_ms=10 clear_shadow_mmap_threshold=4194304
race: ## run the package tests, or only those of PACKAGES, with the race detector; needs a C compiler
	@flags=$$(go run ./internal/testkit/overlay/raceflags) && \
	CGO_ENABLED=1 $(package_test) $$flags $(or $(PACKAGES),$(call packages,concurrent))

lint: ## run all linters
	@nice $(MAKE) -k lint-go lint-static lint-other

fmt: ## format the Go code
	gofmt -w $$(git ls-files '*.go')

dist: ## build archives, .deb and .rpm for Linux on ARCHS (amd64 arm64), and archives for OTHERS (macOS, Windows)
	VERSION=$(VERSION) ./scripts/dist.sh

vulncheck: ## look up the program's packages in Go's database of vulnerabilities
	go tool -modfile=tools/go.mod govulncheck -scan package $(ARGS) ./cmd/quorate ./client

clean: ## remove bin, dist and .cache
	rm -rf bin dist .cache

##@ Long tests, benchmarks and recordings, from the table in test/suites.txt
# The manual names these suites as targets.
manual_suites := test-chart test-image test-packages test-reconnect test-windows
.PHONY: suite bench record fuzz torture test-all $(manual_suites)
# Some systems have these variables in their environment. Only the command line sets them here.
NAME :=
export SIZE :=
export ARGS :=

suite: ## run the long test NAME, with SIZE and ARGS; without NAME, list the tests
	@./scripts/suite.sh suite $(NAME)

bench: ## run the benchmark NAME (brokers, two hours); NAME=list lists the benchmarks
	@./scripts/suite.sh bench $(or $(NAME),brokers)

record: ## record the generated files of NAME again; without NAME, list the recordings
	@./scripts/suite.sh record $(NAME)

fuzz: ## run every fuzzer for SIZE (60s)
	@./scripts/suite.sh suite fuzz

torture: ## inject faults into real clusters for SIZE (10m); see docs/dev/torture.md
	@./scripts/suite.sh suite torture

test-all: ## run every long test at a modest size, or only those in SUITES
	@./scripts/suite.sh all $(SUITES)

$(manual_suites): test-%:
	@./scripts/suite.sh suite $*

##@ Parts of test, check and lint
.PHONY: deps core e2e simulation seeds lint-go lint-static lint-other lint-systems

deps: ## install the linters and the programs that `make check` uses (Debian)
	./scripts/deps.sh

# The tests of package test that run in core. They need only Go and no root. All its other tests run in e2e.
core_tests := TestKillMaster/peers TestPauseMaster/peers TestTraffic TestMessaging TestMQTTFailover TestTransfer \
	TestClientsOnSlavesSurviveKill TestClusterRestart TestRecoverAfterLostMajority TestSingleNode
empty :=
core_pattern := $(subst $(empty) ,|,$(subst /,$$/^,$(core_tests:%=^%$$)))
# A timer slack of 1 ms lets Linux merge the wake-ups of the many idle nodes, which saves a tenth of the processor time.
process_test := echo 1000000 2>/dev/null >/proc/self/timerslack_ns; ./scripts/gotest.sh -p 2 -parallel 4 -timeout 30m

core: build ## test the main promises with real processes
	@status=0; $(process_test) -run '$(core_pattern)' ./test || status=1; \
	$(process_test) $(call packages,core) && exit $$status

e2e: build ## run the other tests of real processes, with ZooKeeper, third-party clients and a browser
	@$(process_test) -skip '$(core_pattern)' $(call packages,e2e)
	@go -C test/bench test -vet=off .

simulation: ## simulate clusters in virtual time with the first seeds
	@nice -n 4 ./scripts/gotest.sh -timeout 30m -skip TestMoreSeeds $(call packages,simulation)

seeds: ## simulate clusters with further seeds
	@nice ./scripts/gotest.sh -timeout 30m -run TestMoreSeeds ./test/sim

# go mod tidy also needs modules that no build uses. If it cannot fetch them, it prints
# an error and no diff, and the check passes.
lint-go: lint-systems ## run gofmt, go mod tidy, go vet and lint-systems
	@out=$$(gofmt -l $$(git ls-files '*.go')); test -z "$$out" || { echo "these files need gofmt:"; echo "$$out"; exit 1; }
	@for dir in . test/bench tools; do diff=$$(go -C $$dir mod tidy -diff) || test -z "$$diff" || { echo "$$diff"; echo "$$dir/go.mod is not tidy: run go -C $$dir mod tidy"; exit 1; }; done
	go vet ./...
	go -C test/bench vet ./...

lint-static: ## run staticcheck
	GOGC=400 go tool -modfile=tools/go.mod staticcheck ./...

lint-other: ## lint and type-check new JavaScript, shell, Python and Java files
	./scripts/lint.sh

lint-systems: ## type-check the program for macOS and Windows
	go -C tools run ./crosscheck ../cmd/quorate darwin/arm64 windows/amd64
