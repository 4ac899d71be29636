# The entry point for building, testing and releasing. `make` without a target prints the help.

# The number from the source and the commit, as in 1.2.0+0123abcd.
VERSION ?= $(shell sed -n 's/^const versionNumber = "\(.*\)"/\1/p' internal/cli/version.go)$(addprefix +,$(shell \
	git describe --always --exclude '*' --abbrev=8 --dirty=.dirty 2>/dev/null))
LDFLAGS := -s -w -X github.com/quorate/quorate/internal/cli.Version=$(VERSION)
# The commit of the latest release, from which a cluster can be upgraded node by node.
export LAST_RELEASE := 3d078216

# The build cache holds a package once for each set of compiler settings. All targets use these
# settings, so that the dependencies are compiled only once, and once more for the race detector.
export CGO_ENABLED := 0
settings := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS := $(filter-out $(settings),$(shell go env GOFLAGS)) $(settings)
# The compiler and the linters are a fifth faster with fewer garbage collections.
fast_gc := env GOGC=400
# Maven runs only briefly, so the JVM's optimizing compiler costs more time than it saves.
export MAVEN_OPTS += -XX:TieredStopAtLevel=1 -XX:+UseSerialGC

.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

##@ Everyday work
.PHONY: help build run test unit e2e lint fmt dist clean

help:
	@awk -F':.*## ' '/^##@ /{printf "\n%s\n", substr($$0, 5)} /^[a-z0-9-]+:.*## /{printf "  make %-13s %s\n", $$1, $$2}' Makefile

build: ## build the static binary bin/quorate
	$(fast_gc) go build -ldflags '$(LDFLAGS)' -o bin/quorate ./cmd/quorate
	ln -sf quorate bin/activemq

run: ## build and run a three-node cluster on loopback; Ctrl-C stops it
	@test -e bin/quorate || echo "Building bin/quorate. The first build takes several minutes and prints little."
	@$(MAKE) build
	./bin/quorate demo

# e2e mostly waits, so the stages that need only the processor run beside it, at a lower priority.
# The simulation comes last, because it can use all processors until its end.
stages := deps build e2e unit lint simulation
test: ## install the test dependencies, lint, and run the tests (10 to 30 minutes)
	@./scripts/stage.sh .cache/test begin && $(MAKE) -k -j2 $(addprefix stage-,$(stages)); \
	./scripts/stage.sh .cache/test summary $(stages)
stage-e2e stage-unit stage-simulation stage-lint: stage-deps stage-build
# -o keeps a stage from repeating the stages deps and build.
stage-%:
	@./scripts/stage.sh .cache/test run $* $(MAKE) $(addprefix -o ,$(filter-out $*,deps build)) $*

# Randomized tests use a fixed seed. Set QUORATE_SEED to try another.
unit e2e simulation: export QUORATE_SEED ?= 1
# $(call packages,GROUP) lists one of the groups into which scripts/packages.sh divides the tests.
packages = $(or $(shell ./scripts/packages.sh $(1)),$(error the group $(1) has no packages))

# By default, the race detector delays the exit of each test binary by one second. It also maps new memory for each
# allocation of a large message, which costs a tenth of the processor time in the broker's tests.
unit: export GORACE ?= atexit_sleep_ms=10 clear_shadow_mmap_threshold=4194304
unit: race_test = ./scripts/gotest.sh $$race -p 3 -parallel 4 -timeout 30m
# Tests in real time would starve on a busy machine, so only the others yield the processor to e2e.
# With -o, Go keeps the test binaries and links only those that have changed. Their names must differ.
unit: all = nice -n 4 $(race_test) -o .cache/bin/virtual/ $(call packages,virtual) || status=1; \
	CGO_ENABLED=0 nice -n 4 ./scripts/gotest.sh -p 3 $(call packages,sequential) || status=1; \
	$(race_test) -o .cache/bin/realtime/ $(call packages,realtime) && exit $$status
unit: ## run the package tests with the race detector, or only those of PACKAGES
	@if command -v cc >/dev/null; then race=$$(go run ./internal/testkit/overlay/raceflags) || exit; CGO_ENABLED=1; \
	else echo "deps: there is no C compiler, so the race detector is off"; fi; \
	status=0; $(if $(PACKAGES),$(race_test) $(PACKAGES),$(all))

# A timer slack of 1 ms lets Linux merge the wake-ups of the many idle nodes, which saves a tenth of the processor time.
e2e: build ## test clusters of real processes with ZooKeeper and third-party clients
	@echo 1000000 2>/dev/null >/proc/self/timerslack_ns; \
	./scripts/gotest.sh -o .cache/bin/e2e/ -p 2 -parallel 4 -timeout 30m $(call packages,e2e)
	@go -C test/bench test -vet=off -count=1 .

lint: ## run all linters
	@nice $(fast_gc) $(MAKE) -k lint-go lint-static lint-other

fmt: ## format the Go code
	gofmt -w $$(git ls-files '*.go')

dist: ## build archives, .deb and .rpm for Linux on ARCHS (amd64 arm64), and archives for OTHERS (macOS, Windows)
	VERSION=$(VERSION) ./scripts/dist.sh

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

##@ Parts of test and lint
.PHONY: deps simulation lint-go lint-static lint-other lint-systems

deps: ## install the linters and the programs that `make test` uses (Debian)
	./scripts/deps.sh

simulation: ## simulate clusters in virtual time with a fixed number of seeds
	nice ./scripts/gotest.sh -timeout 30m $(call packages,simulation)

# go mod tidy also needs modules that no build uses. If it cannot fetch them, it prints
# an error and no diff, and the check passes.
lint-go: lint-systems ## run gofmt, go mod tidy, go vet and lint-systems
	@out=$$(gofmt -l $$(git ls-files '*.go')); test -z "$$out" || { echo "these files need gofmt:"; echo "$$out"; exit 1; }
	@for dir in . test/bench tools; do diff=$$(go -C $$dir mod tidy -diff) || test -z "$$diff" || { echo "$$diff"; echo "$$dir/go.mod is not tidy: run go -C $$dir mod tidy"; exit 1; }; done
	go vet ./...
	go -C test/bench vet ./...

lint-static: ## run staticcheck
	go tool -modfile=tools/go.mod staticcheck ./...

lint-other: ## lint and type-check new JavaScript, shell, Python and Java files
	./scripts/lint.sh

lint-systems: ## type-check the program for macOS and Windows
	go -C tools run ./crosscheck ../cmd/quorate darwin/arm64 windows/amd64
