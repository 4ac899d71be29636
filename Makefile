# The entry point for building, testing and releasing. `make` without a target prints the help.
GO      ?= go
# The number from the source and the commit, as in 1.2.0+0123abcd.
VERSION ?= $(shell sed -n 's/^const versionNumber = "\(.*\)"/\1/p' internal/cli/version.go)$(addprefix +,$(shell \
	git describe --always --exclude '*' --abbrev=8 --dirty=.dirty 2>/dev/null))
LDFLAGS := -s -w -X github.com/quorate/quorate/internal/cli.Version=$(VERSION)
# The latest release.
LAST_RELEASE := 82c30656

# The build cache holds a package once for each set of compiler settings. All targets use these
# settings, so that the dependencies are compiled only once, and once more for the race detector.
export CGO_ENABLED := 0
settings := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS := $(filter-out $(settings),$(shell $(GO) env GOFLAGS)) $(settings)
# The compiler and the linters are a fifth faster with fewer garbage collections.
fast_gc := env GOGC=400
# The CPU profile for profile-guided optimization. A profile makes Go compile every dependency again,
# so the tests build without it. For the same reason it is not named default.pgo.
PGO ?= cmd/quorate/cpu.pgo
test e2e torture-recovery record-profile: export PGO = off
test-%: export PGO = off
# Maven runs only briefly, so the JVM's optimizing compiler costs more time than it saves.
export MAVEN_OPTS += -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
# `lint` runs go vet. A cached result would hide an intermittent failure.
gotest = $(fast_gc) $(GO) test -vet=off -count=1 -exec 'env -u GOGC'

.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

##@ Everyday work
.PHONY: help help-all build run test test-all unit e2e lint fmt dist clean

help help-all: list = awk -F':.*\#\# ' '/^\#\#@ /{if (n++ && "$@" == "help") exit; printf "\n%s\n", substr($$0, 5)} \
	/^[a-z0-9-]+:.*\#\# /{printf "  make %-20s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
help:
	@$(list)

build: ## build the static binary bin/quorate
	$(fast_gc) $(GO) build -pgo=$(PGO) -ldflags '$(LDFLAGS)' -o bin/quorate ./cmd/quorate
	ln -sf quorate bin/activemq

run: ## build and run a three-node cluster on loopback; Ctrl-C stops it
	@test -e bin/quorate || echo "Building bin/quorate. The first build takes several minutes and prints little."
	@$(MAKE) build
	./bin/quorate demo

# $(call stages,JOBS,TARGETS) runs JOBS targets at a time, continues after a failure, and prints a summary.
stages = ./scripts/stage.sh .cache/$@ begin && \
	$(MAKE) -k -j$(1) LOGS=.cache/$@ $(addprefix stage-,$(2)); \
	./scripts/stage.sh .cache/$@ summary $(2)
# -o keeps a stage from repeating the stages deps and build.
stage-%:
	@./scripts/stage.sh $(LOGS) run $* $(MAKE) $(addprefix -o ,$(filter-out $*,deps build)) $* $(modest.$*)

# e2e mostly waits, so the stages that need only the processor run beside it, at a lower priority.
# The simulation comes last, because it can use all processors until its end.
test: ## install the test dependencies, lint, and run the tests (10 to 30 minutes)
	+@$(call stages,2,deps build e2e unit lint simulation)
stage-e2e stage-unit stage-simulation stage-lint: stage-deps stage-build

test-all: ## run every long suite at a modest size, or only those in SUITES
	+@$(call stages,1,deps build $(SUITES))

# Randomized tests use a fixed seed. Set QUORATE_SEED to try another.
unit e2e simulation: export QUORATE_SEED ?= 1

# $(call packages,FIRST,FILTER) lists the packages that pass a filter. The slowest packages start first.
packages = $(1) $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | $(2))
# internal/cluster/election/zookeeper runs without the race detector, because the ZooKeeper client library
# has a data race when it restores its watches after a reconnect (conn.go, lastZxid).
e2e_packages = -e /quorate/test -e /election/zookeeper$$
# These packages start no goroutine, so the race detector would only make their tests five times slower.
sequential_packages = $(foreach p,config keystore selector broker/queue migrate recovery amqstore \
	payload console/history testkit/model mapping wire codec/amqp codec/mqtt codec/openwire codec/stomp,-e /$(p)$$)

# These packages test in virtual time. Only they and the sequential ones yield the processor to e2e, because
# a test in real time would starve on a busy machine.
virtual_packages = $(foreach p,broker store protocol/mqtt protocol/amqp wal,-e /$(p)$$)

# By default, the race detector delays the exit of each test binary by one second. It also maps new memory for each
# allocation of a large message, which costs a tenth of the processor time in broker.
unit: export GORACE ?= atexit_sleep_ms=10 clear_shadow_mmap_threshold=4194304
unit: race_test = $(gotest) $$race -p 3 -parallel 4 -timeout 30m
# With -o, Go keeps the test binaries and links only those that have changed. Their names must differ.
unit: all = nice -n 4 $(race_test) -o .cache/bin/unit/ $(call packages,./internal/broker ./internal/storage/store,grep $(virtual_packages)) || status=1; \
	CGO_ENABLED=0 nice -n 4 $(gotest) -p 3 $(call packages,./internal/migrate,grep $(sequential_packages)) || status=1; \
	$(race_test) -o .cache/bin/unit/ $(call packages,./internal/node,grep -v $(e2e_packages) $(sequential_packages) $(virtual_packages)) && exit $$status
unit: ## run the package tests with the race detector, or only those of PACKAGES
	@if command -v cc >/dev/null; then race=$$($(GO) run ./internal/testkit/overlay/raceflags) || exit; CGO_ENABLED=1; \
	else echo "deps: there is no C compiler, so the race detector is off"; fi; \
	status=0; $(if $(PACKAGES),$(race_test) $(PACKAGES),$(all))

# A timer slack of 1 ms lets Linux merge the wake-ups of the many idle nodes, which saves a tenth of the processor time.
e2e: build ## test clusters of real processes with ZooKeeper and third-party clients
	@echo 1000000 2>/dev/null >/proc/self/timerslack_ns; \
	$(gotest) -o .cache/bin/e2e/ -p 2 -parallel 4 -timeout 30m $(call packages,./test,grep $(e2e_packages) | grep -v /test/sim$$)
	@$(GO) -C test/bench test -vet=off -count=1 .

lint: ## run all linters
	@nice $(fast_gc) $(MAKE) -k lint-go lint-static lint-other

fmt: ## format the Go code
	gofmt -w $$(git ls-files '*.go')

dist: ## build archives, .deb and .rpm for Linux on ARCHS (amd64 arm64), and archives for OTHERS (macOS, Windows)
	VERSION=$(VERSION) ./scripts/dist.sh

clean: ## remove bin, dist and .cache
	rm -rf bin dist .cache

help-all: ## list all targets: long suites, benchmarks and generated files
	@$(list)

##@ Parts of test and lint
.PHONY: deps simulation lint-go lint-static lint-other lint-systems

deps: ## install the linters and the programs that `make test` uses (Debian)
	./scripts/deps.sh

simulation: ## simulate clusters in virtual time with a fixed number of seeds
	nice $(gotest) -timeout 30m ./test/sim

# go mod tidy also needs modules that no build uses. If it cannot fetch them, it prints
# an error and no diff, and the check passes.
lint-go: lint-systems ## run gofmt, go mod tidy, go vet and lint-systems
	@out=$$(gofmt -l $$(git ls-files '*.go')); test -z "$$out" || { echo "these files need gofmt:"; echo "$$out"; exit 1; }
	@for dir in . test/bench tools; do diff=$$($(GO) -C $$dir mod tidy -diff) || test -z "$$diff" || { echo "$$diff"; echo "$$dir/go.mod is not tidy: run go -C $$dir mod tidy"; exit 1; }; done
	$(GO) vet ./...
	$(GO) -C test/bench vet ./...

lint-static: ## run staticcheck
	$(GO) tool -modfile=tools/go.mod staticcheck ./...

lint-other: ## lint and type-check new JavaScript, shell, Python and Java files
	./scripts/lint.sh

lint-systems: ## type-check the program for macOS and Windows
	$(GO) -C tools run ./crosscheck ../cmd/quorate darwin/arm64 windows/amd64

##@ Long tests
long_suites := test-e2e-long test-orders test-store test-replica test-sim test-mutants test-reload test-models test-combinations \
	test-any-node test-failover test-reconnect test-limits test-compat test-activemq test-routing test-consoles test-monitoring test-network \
	test-article test-backup test-standby test-tls-rollout test-upgrade test-migration test-import \
	test-image test-chart test-packages test-windows \
	fuzz torture torture-connections torture-disks torture-damage torture-recovery
SUITES ?= $(long_suites)
.PHONY: $(long_suites) torture-hours

# The sizes in test-all.
modest.test-orders         = ORDERS=1
modest.test-store          = EFFORT=2
modest.test-replica        = SEARCH=10
modest.test-sim            = SIM_TIME=1m
modest.test-mutants        = MUTANT='minority lease released unreserved'
modest.test-reload         = RELOADS=20
modest.test-models         = MODEL=lease
modest.test-combinations   = TIME=1m
modest.test-any-node       = TIME=1m
modest.test-failover       = KILLS=3 RESTARTS=1
modest.test-limits         = SESSIONS=10000
modest.test-compat         = CLIENTS=5.19.13 QUORATE_ROUNDS=2
modest.test-routing        = CONFIGURATIONS=200
modest.test-network        = NETWORK_TIME=1m RATE=1000
modest.test-article        = KILLS=3
modest.test-backup         = MESSAGES=200000
modest.test-standby        = LINE_TIME=30s
modest.test-upgrade        = RELEASED=$(LAST_RELEASE)
modest.test-migration      = MESSAGES=10000
modest.fuzz                = FUZZTIME=2000x
modest.torture             = TORTURE_TIME=1m
modest.torture-connections = TORTURE_TIME=1m
modest.torture-disks       = TORTURE_TIME=1m
modest.torture-damage      = RUNS=1-24
modest.torture-recovery    = ROUNDS=2

test-e2e-long: build ## run e2e with more rounds of faults, all pairs of features, and the tests that take long
	QUORATE_E2E=long $(gotest) -p 1 -timeout 60m ./test/...

# A goroutine falls behind only if the others use the same processor.
ORDERS ?= 5
test-orders: PACKAGES ?= $(call packages,./internal/node ./internal/broker ./internal/storage/store,grep -v $(e2e_packages))
test-orders: ## run the package tests, or those of PACKAGES, with ORDERS (5) unusual orders of goroutines
	flags=$$($(GO) run ./internal/testkit/overlay/raceflags -orders) && \
	$(gotest) $$flags -count=$(ORDERS) -cpu 1 -parallel 4 -timeout 0 $(PACKAGES)

EFFORT ?= 40
test-store: ## run the large package tests and Pebble's assertions; use EFFORT (40) times the seeds, also for the log, queues, selectors and migration
	QUORATE_EFFORT=$(EFFORT) $(gotest) -timeout 0 ./internal/storage/store -faults $(EFFORT)0
	$(gotest) -tags invariants -timeout 60m ./internal/storage/store
	QUORATE_EFFORT=$(EFFORT) $(gotest) -timeout 0 ./internal/storage/wal ./internal/broker/queue ./internal/message/selector ./internal/migrate
	QUORATE_EFFORT=1 $(gotest) -timeout 60m ./internal/broker ./internal/protocol/mqtt ./internal/protocol/openwire ./internal/protocol/bridge

SEARCH ?= 200
test-replica: ## run each randomized replication test with SEARCH (200) seeds
	QUORATE_SEARCH=$(SEARCH) $(gotest) -timeout 60m ./internal/cluster/replica
	QUORATE_EFFORT=5 $(gotest) -timeout 60m ./internal/cluster/replica/seat

SIM_TIME ?= 10m
test-sim: ## simulate clusters in virtual time for SIM_TIME (10m); SEED=n prints the full trace of one run
	QUORATE_SIM=$(if $(SEED),story QUORATE_SEED=$(SEED),$(SIM_TIME)) $(gotest) -timeout 0 -run TestSeeds -v ./test/sim

MUTANT_TIME ?= 10m
test-mutants: ## plant bugs one at a time; the simulation must find each within MUTANT_TIME (10m)
	QUORATE_MUTANTS=$(MUTANT_TIME) MUTANT='$(MUTANT)' $(gotest) -timeout 0 -run TestMutants -v ./test/sim

RELOADS ?= 100
test-reload: ## reload a cluster's configuration RELOADS times under load, with failovers in between
	QUORATE_RELOADS=$(RELOADS) $(gotest) -timeout 30m -run TestReloadsUnderLoad -v ./internal/node

test-models: ## check the bootstrap, election, lease and resume models, or one MODEL, and their mutants with Spin
	./scripts/model.sh $(MODEL)

# Options: SEED=n, BINARY=path, ACTIVEMQ=version, SCENARIO='text', SHRINK=n (the number of failures to shrink)
test-combinations: $(if $(BINARY)$(ACTIVEMQ),,build) ## test generated feature combinations for TIME (10m); see docs/dev/combinations.md
	QUORATE_SEED=$(SEED) QUORATE_BINARY=$(abspath $(or $(BINARY),bin/quorate)) $(gotest) -timeout 0 -v ./test/combinations \
		-time $(or $(TIME),10m) -shrink $(or $(SHRINK),5) $(if $(ACTIVEMQ),-activemq) $(if $(SCENARIO),-scenario '$(SCENARIO)')

test-any-node: build ## run the JMS and messaging tests and TIME (3m) of combinations through a slave
	QUORATE_EDGE=1 $(gotest) -timeout 30m -run 'TestJMSConformance$$|TestJMSFeatures$$|TestMessaging$$' -v ./test
	QUORATE_EDGE=1 $(MAKE) test-combinations TIME=$(or $(TIME),3m)

test-failover: deps build ## with clients on every node, kill the master KILLS (20) times; restart all nodes behind HAProxy RESTARTS (3) times
	./scripts/mqtt.sh >/dev/null
	QUORATE_FAILOVER_KILLS=$(KILLS) QUORATE_FAILOVER_RESTARTS=$(or $(RESTARTS),3) $(gotest) -timeout 0 -run 'TestAnyNode(Kills|Restarts)' -v ./test

test-reconnect: deps build ## run client LIBRARIES (all) with their own reconnect logic through kills, a transfer and restarts
	./scripts/mqtt.sh >/dev/null
	./scripts/debian.sh mosquitto
	QUORATE_RECONNECT="$(or $(LIBRARIES),all)" $(gotest) -timeout 40m -run TestClientsReconnect -v ./test

test-limits: build ## check the refusal at each limit; measure how time and memory grow with the input; publish to SESSIONS (100000)
	QUORATE_LIMITS=$(CURDIR)/bin/quorate $(gotest) -timeout 60m -v ./test/limits $(if $(SESSIONS),-sessions $(SESSIONS))

# CLIENTS defaults to 5.15.3, 5.19.13 and 6.4.1; the results are printed as a table for each
# protocol version. The target also tests the resource adapter and ActiveMQ-CPP (if installed),
# and compares behaviour with a real ActiveMQ.
test-compat: build ## test ActiveMQ client versions (CLIENTS), AMQP and MQTT clients, and every console page
	-./scripts/debian.sh tshark
	$(gotest) -run TestWireshark -v ./internal/codec/openwire
	QUORATE_COMPAT="$(or $(CLIENTS),all)" $(gotest) -timeout 120m -run 'Compatibility$$|TestBesideActiveMQ|TestAMQPClients|TestMQTTClients|TestQpid' -v ./test
	QUORATE_PAGES=1 $(gotest) -timeout 20m -run TestPages -v ./internal/console/web ./test

test-activemq: build ## compare behaviour with a real ActiveMQ; docs/differences.md must list each difference
	QUORATE_BESIDE=1 $(gotest) -timeout 20m -v ./test/beside

CONFIGURATIONS ?= 1000
test-routing: build ## compare routing with ActiveMQ 5.18 on generated configurations (CONFIGURATIONS)
	QUORATE_BESIDE=1 QUORATE_ROUTING=$(CONFIGURATIONS) $(gotest) -timeout 120m -run TestRoutingSeeds -v ./test/beside

CONSOLES ?= 5.15.16
test-consoles: build ## compare the refusals on port 8161 with stock ActiveMQ versions (CONSOLES)
	QUORATE_CONSOLES=$$(./scripts/consoles.sh $(CONSOLES)) $(gotest) -timeout 30m -v ./test/consoles

# The target uses a real Prometheus, Zabbix, Telegraf, Datadog's check and JMX clients.
test-monitoring: build ## test the files in deploy/monitoring and JMX clients
	tools=$$(./scripts/monitors.sh) && \
	$$tools/promtool test rules deploy/monitoring/alerts_test.yml && \
	QUORATE_MONITORS=$$tools $(gotest) -timeout 30m -run 'TestPrometheus$$|TestProxies$$|TestJMXClient$$|TestZabbix$$|TestDatadog$$' -v ./test && \
	QUORATE_BINARY=$(CURDIR)/bin/quorate $(GO) -C test/monitors test -count=1 .

# The cluster has NODES (3) nodes and forwards RATE (4000) messages per second.
NETWORK_TIME ?= 10m
test-network: build ## bridge a cluster to ActiveMQ for NETWORK_TIME (10m) while both are killed repeatedly
	QUORATE_NETWORK=$(NETWORK_TIME) QUORATE_NETWORK_NODES=$(NODES) QUORATE_NETWORK_RATE=$(RATE) $(gotest) -timeout 0 -run 'TestNetwork$$|TestNetworkReplay|TestLongNetwork' -v ./test

# The clients are Java programs, and a bridge leads to ActiveMQ. The test accounts for every message.
KILLS ?= 20
test-article: deps build ## kill the master of a ZooKeeper cluster KILLS (20) times under load (needs root)
	QUORATE_ARTICLE=$(KILLS) $(gotest) -timeout 0 -run TestArticleAccounting -v ./test

test-backup: build ## back up MESSAGES (10000000) of SIZE (500) bytes under load, then restore and compare
	QUORATE_BACKUP=$(or $(MESSAGES),10000000) QUORATE_BACKUP_SIZE=$(or $(SIZE),500) $(gotest) -timeout 0 -run TestBackupUnderLoad -v ./test

LINE_TIME ?= 60m
test-standby: build ## disconnect a standby site for LINE_TIME (60m) under load; then catch up, fail over and fail back
	QUORATE_LINE=$(LINE_TIME) $(gotest) -timeout 0 -run TestBrokenLine -v ./test

test-tls-rollout: build ## enable authentication and TLS node by node under load
	QUORATE_PROTECTION=1 $(gotest) -timeout 30m -run TestProtectedWhileItServes -v ./test

# The releases that clusters may still run.
RELEASED ?= fa9011f 5d22405 $(LAST_RELEASE)
test-upgrade: build ## upgrade a cluster from each commit in RELEASED under load, then downgrade it
	for commit in $(RELEASED); do \
		binary=$$(./scripts/released.sh $$commit) && \
		QUORATE_RELEASED=$$binary QUORATE_RELEASED_COMMIT=$$commit $(gotest) -timeout 60m -run TestUpgrade -v ./test || exit; \
	done

# Applications keep running, and the processes are killed during the migration. The target
# also runs the commands of docs/importing.md for a single broker.
test-migration: build ## migrate MESSAGES (100000) from a real ActiveMQ to a cluster and back
	QUORATE_MIGRATION=$(or $(MESSAGES),100000) $(gotest) -timeout 60m -run 'TestMigration|TestInPlace' -v ./test

# The target also follows docs/importing.md with a real cluster.
test-import: ## import stores written by ActiveMQ 5.15, 5.18 and 6; RECORD=1 updates the recorded stores
	$(gotest) -timeout 60m -v ./test/imports -activemq $(if $(RECORD),-record -run TestStores)

# $(call sandbox,TOOLS,TESTS) runs tests of test/install with podman in private namespaces.
sandbox = ./scripts/sandbox.sh '$(1)' $(gotest) -timeout 60m -run '$(2)' -v ./test/install

test-image: ## run the image under podman, Testcontainers and Compose, with ten killed masters (needs root)
	$(call sandbox,compose testcontainers,TestImage)

test-chart: ## install the Helm chart on a Kubernetes API server, and run its pods under podman (needs root)
	$(call sandbox,kubernetes,TestChart)

test-packages: ## install, use, upgrade and remove the .deb and its units under systemd (needs root)
	$(MAKE) dist ARCHS=$$($(GO) env GOARCH) OTHERS=
	$(call sandbox,,TestPackage)

test-windows: ## run a node and a cluster of the Windows build under Wine (needs root and amd64)
	$(MAKE) dist ARCHS= OTHERS=windows/amd64
	$(call sandbox,wine,TestWindows)

FUZZTIME ?= 60s
fuzz: ## run every fuzzer for FUZZTIME (60s)
	./scripts/fuzz.sh $(FUZZTIME)

# Options: DRIVER=peers|zookeeper, NODES=3|5, CLIENTS=all, SEED=n, RATE=n, CLUSTERS=n, FAULTS=a,b,c (FAULTS=list prints the names)
TORTURE_TIME ?= 10m
torture = $(if $(DRIVER),-driver $(DRIVER)) $(if $(NODES),-nodes $(NODES)) $(if $(SEED),-seed $(SEED)) \
	$(if $(RATE),-rate $(RATE)) $(if $(CLUSTERS),-clusters $(CLUSTERS)) $(if $(FAULTS),-faults $(FAULTS)) $(if $(CLIENTS),-clients $(CLIENTS))

# The results are appended to test/torture/ledger.local.tsv, which Git ignores.
# TRACKED=1 appends them to test/torture/ledger.tsv instead.
torture: deps ## inject faults into real clusters for TORTURE_TIME (10m); see docs/dev/torture.md
	$(GO) run ./test/torture -enter $(if $(TRACKED),-tracked) -for $(TORTURE_TIME) $(torture)

torture-connections: deps ## run 10,000 connections on 1,000 queues for TORTURE_TIME (10m), with a fault every 30 s
	$(GO) run ./test/torture -crowd 10000 -driver peers -memory 1000000000 -for $(TORTURE_TIME) $(torture)

torture-disks: ## inject power, disk and clock faults under load for TORTURE_TIME (10m)
	QUORATE_DISKS=$(TORTURE_TIME) $(gotest) -timeout 0 -run TestLong -v ./test/disks

RUNS ?= all
torture-damage: ## damage each kind of file under load; RUNS (all, 1-40, or a name), CLUSTERS (6) at once
	QUORATE_DAMAGE='$(RUNS)' $(gotest) -timeout 0 -parallel $(or $(CLUSTERS),6) -run TestDamage -v ./test/disks

# The lost disks reappear after each recovery. The test checks the messages that remain.
ROUNDS ?= 5
torture-recovery: build ## lose a majority of the disks under load and recover, ROUNDS (5) times
	QUORATE_RECOVERIES=$(ROUNDS) $(gotest) -timeout 0 -run TestRecoveries -v ./test

torture-hours: ## print the hours of torture testing for each revision
	$(GO) run ./test/torture ledger

##@ Benchmarks
.PHONY: bench bench-mqtt bench-amqp bench-drain bench-growth bench-isolation bench-monitors bench-backlog
.PHONY: bench-availability bench-standby bench-import bench-dead-letters bench-ratios bench-java bench-serial

# The runs of the brokers are interleaved.
bench: build ## compare with other brokers in rounds of 60 seconds, for two hours; see docs/dev/benchmarks.md
	$(GO) -C test/bench run . -systems quorate,nats,nats-default,rabbitmq-amqp,activemq-openwire,bound -workloads b,a -rounds 5 -time 60s -limit 4m
	$(GO) -C test/bench run . -mode java -systems java,activemq-java -workloads i,j -rounds 5 -time 60s -limit 2m

bench-ratios: build ## print the ratios to NATS, to the disk, to the lower bound and between AMQP and STOMP from one interleaved run
	$(GO) -C test/bench run . -mode ratios -rounds 6

bench-serial: build ## profile the serial share of a master, and calculate its limit on 16 cores
	$(GO) -C test/bench run . -mode serial -time 5s

bench-java: build ## compare with ActiveMQ, using ActiveMQ's Java client
	$(GO) -C test/bench run . -mode java

bench-mqtt: build ## compare MQTT QoS 1 with Mosquitto; measure 10,000 idle connections of each protocol
	./scripts/brokers.sh
	$(GO) -C test/bench run . -mode mqtt
	$(GO) -C test/bench run . -mode idle

bench-amqp: build ## compare AMQP 1.0 with RabbitMQ and Artemis
	./scripts/brokers.sh
	$(GO) -C test/bench run . -mode amqp

bench-drain: build ## compare draining a million messages from one queue with other brokers
	$(GO) -C test/bench run . -rounds 1 -workloads d -depth 1000000 -limit 5m

bench-growth: build ## measure the effect of message size, connection count and queue depth
	$(GO) -C test/bench run . -mode growth -rounds 1

bench-isolation: build ## measure the effect of one misbehaving client on the others
	$(GO) -C test/bench run . -mode isolation -rounds 6

bench-monitors: build ## measure the effect of ten open consoles and metrics scrapers on throughput
	$(GO) -C test/bench run . -mode monitors -rounds 12 -time 10s

bench-backlog: build ## measure memory, restart time and new traffic with backlogs of ten million messages and 5 GB
	QUORATE_BACKLOG=10000000 QUORATE_BACKLOG_SIZE=100 $(gotest) -timeout 40m -run TestBacklog/queues=1$$ -v ./test
	QUORATE_BACKLOG=5000000 $(gotest) -timeout 40m -run TestBacklog/queues=100$$ -v ./test

bench-availability: deps ## measure the longest time without a confirmed send for each fault, in ROUNDS (5) rounds
	$(GO) run ./test/torture -survey $(ROUNDS) $(torture)

bench-standby: build ## measure the lag of a standby site behind NODES (3) nodes at full load for SITE_TIME (2m)
	QUORATE_SITE_NODES=$(or $(NODES),3) QUORATE_SITE_TIME=$(or $(SITE_TIME),2m) $(gotest) -timeout 0 -run TestSiteUnderLoad -v ./test

bench-dead-letters: ## group and retry one million dead letters
	QUORATE_DEAD_LETTERS=1000000 $(gotest) -run TestDeadLettersWithUniqueCauses -v ./internal/console/api

bench-import: ## import MESSAGES (1000000) of 1 KiB from LevelDB and KahaDB; STORES=dir keeps the stores
	$(gotest) -timeout 60m -v ./test/imports -run TestSpeed -messages $(or $(MESSAGES),1000000) -stores '$(abspath $(STORES))'

##@ Generated files
.PHONY: record-openwire record-translation record-release record-screenshots record-profile

record-openwire: ## record ActiveMQ's client and broker traffic for the tests of internal/codec/openwire
	path=$$(./scripts/activemq.sh) && cd internal/codec/openwire/testdata && \
	java -cp "$$path" record/Vectors.java > vectors.new && mv vectors.new vectors.txt && \
	java --add-opens java.base/java.lang=ALL-UNNAMED -cp "$$path" record/Sessions.java .

record-translation: ## record how ActiveMQ converts messages between protocols, and what AMQP clients send
	$(gotest) -run TestRecorded ./test/translation -record

RELEASE ?= $(LAST_RELEASE)
record-release: ## record a store and a backup in test/released/testdata with RELEASE (the latest)
	binary=$$(./scripts/released.sh $(RELEASE)) && $(gotest) -run TestRecord ./test/released -record $(RELEASE) -binary $$binary

record-screenshots: build ## take the screenshots for docs/monitoring.md (ten minutes)
	QUORATE_SCREENSHOTS=$(CURDIR)/docs/pictures $(gotest) -timeout 20m -run TestScreenshots -v ./test

record-profile: build ## record the CPU profile for profile-guided optimization (two minutes)
	rm -rf .cache/profiles
	$(GO) -C test/bench run . -systems quorate,openwire,amqp -workloads a,b,c,h -rounds 1 -time 2s -profiles ../../.cache/profiles
	$(GO) -C test/bench run . -systems quorate -workloads d,e,i,k -rounds 1 -time 2s -profiles ../../.cache/profiles -pgo ../../cmd/quorate/cpu.pgo

# Older target names. They still work, but the help does not list them.
.PHONY: availability backup beside compat consoles crowd disks e2e-long import-bench import-stores limits migration
.PHONY: model monitors mutants network openwire-recordings packages protection recoveries replica-long screenshots sim
.PHONY: site site-load store-long translation upgrade build-and-lint-go

availability: bench-availability
backup: test-backup
beside: test-activemq
build-and-lint-go: build lint-go
compat: test-compat
consoles: test-consoles
crowd: torture-connections
disks: torture-disks
e2e-long: test-e2e-long
import-bench: bench-import
import-stores: test-import
limits: test-limits
migration: test-migration
model: test-models
monitors: test-monitoring
mutants: test-mutants
network: test-network
openwire-recordings: record-openwire
packages: test-packages
protection: test-tls-rollout
recoveries: torture-recovery
replica-long: test-replica
screenshots: record-screenshots
sim: test-sim
site: test-standby
site-load: bench-standby
store-long: test-store
translation: record-translation
upgrade: test-upgrade
