# The one door to everything that is done with this repository. Bare `make` prints the targets.
GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
LDFLAGS := -s -w -X github.com/quorate/quorate/cli.Version=$(VERSION)
FUZZTIME ?= 60s
TORTURE_TIME ?= 10m
# The latest release. The Go API must stay compatible with it.
LAST_RELEASE := 5d22405

.DEFAULT_GOAL := help
.PHONY: consoles help build run test unit e2e e2e-long lint lint-other lint-systems api fmt bench bench-mqtt bench-amqp bench-drain bench-growth bench-isolation bench-monitors bench-backlog backup site site-load fuzz test-combinations torture recoveries torture-hours availability crowd disks store-long replica-long sim network mutants model compat monitors upgrade record-release test-article protection migration import-stores import-bench beside translation screenshots openwire-recordings deps dist packages clean

help: ## print the targets
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-20s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build bin/quorate, a static binary
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/quorate ./cmd/quorate
	ln -sf quorate bin/activemq

run: ## build, then run three nodes on loopback that elect among themselves; Ctrl-C stops them
	@test -e bin/quorate || echo "Building bin/quorate. The first time that takes some minutes, most of them in silence."
	@$(MAKE) --no-print-directory build
	./bin/quorate demo

test: deps build lint unit e2e ## install what tests need, then lint and run every test (race detector on)

# The same sources give the same random tests; another number gives others.
unit e2e: export QUORATE_SEED ?= 1

# The ZooKeeper client library has a race of its own when it sends its watches
# again after a reconnect (conn.go, lastZxid), so that room runs without the detector.
# The detector needs a C compiler, which not every user can install.
unit: race = $(if $(shell command -v cc),-race)
unit: ## the tests of the rooms, race detector on
	@test -n "$(race)" || echo "There is no C compiler, so the race detector is off."
	./scripts/racetest.sh $(GO) test -vet=off $(race) -timeout 30m $$($(GO) list ./... | grep -v -e /quorate/test -e /cluster/zookeeper$$)
	$(GO) test -vet=off -timeout 15m ./cluster/zookeeper

# One after the other: a cluster whose processor others take elects for no reason. The
# simulation has a time of its own, and takes the processor when nobody else wants it.
e2e: build ## whole clusters of real processes with real ZooKeeper and clients of others
	nice -n 19 $(GO) test -vet=off -count=1 -timeout 60m ./test/sim & sim=$$!; \
	$(GO) test -vet=off -count=1 -p 1 -timeout 60m $$($(GO) list ./test/... | grep -v /test/sim$$); e2e=$$?; \
	wait $$sim && exit $$e2e

e2e-long: build ## the same, with every rule of messaging under ZooKeeper, too
	QUORATE_E2E=long $(GO) test -count=1 -p 1 -timeout 60m ./test/...

# tidy looks at modules that no build needs. Where they cannot be fetched it says so, and has no diff.
lint: api lint-other lint-systems ## gofmt, go mod tidy, go vet, staticcheck, and the targets api, lint-other and lint-systems
	@out=$$(gofmt -l $$(git ls-files '*.go')); test -z "$$out" || { echo "not gofmt-ed:"; echo "$$out"; exit 1; }
	@for dir in . bench tools; do diff=$$($(GO) -C $$dir mod tidy -diff) || test -z "$$diff" || { echo "$$diff"; echo "$$dir/go.mod is not tidy: run go -C $$dir mod tidy"; exit 1; }; done
	$(GO) vet ./... && $(GO) -C bench vet ./...
	$(GO) tool -modfile=tools/go.mod staticcheck ./...

lint-other: ## lint and type-check new JavaScript, shell, Python and Java files
	./scripts/lint.sh

lint-systems: ## type-check the program for macOS and Windows
	$(GO) -C tools run ./crosscheck ../cmd/quorate darwin/arm64 windows/amd64

api: ## check that the Go API is compatible with the latest release (apidiff)
	GO=$(GO) ./scripts/api.sh $(LAST_RELEASE)

fmt: ## format the code
	gofmt -w $$(git ls-files '*.go')

SEARCH ?= 200
store-long: ## the random and the large tests of the store, for minutes
	QUORATE_STORE_TESTS=1 $(GO) test -count=1 -timeout 60m ./store

replica-long: ## SEARCH (200) seeds of each random test of the replicated log
	QUORATE_SEARCH=$(SEARCH) $(GO) test -count=1 -timeout 60m ./replica

bench: build ## measure beside other brokers, interleaved: workloads (a) to (f), OpenWire, MQTT and AMQP; see docs/benchmarks.md
	$(GO) -C bench run . -rounds 3
	$(GO) -C bench run . -mode protocols -workloads a,b,c -rounds 5
	$(MAKE) bench-mqtt bench-amqp

bench-mqtt: build ## MQTT with QoS 1 beside Mosquitto, and what 10,000 idle connections of each protocol cost
	./scripts/brokers.sh
	$(GO) -C bench run . -mode mqtt
	$(GO) -C bench run . -mode idle

bench-amqp: build ## AMQP 1.0 beside RabbitMQ and Artemis
	./scripts/brokers.sh
	$(GO) -C bench run . -mode amqp

bench-drain: build ## drain a million messages from one queue, beside other brokers
	$(GO) -C bench run . -rounds 1 -workloads d -depth 1000000 -limit 5m

bench-growth: build ## how the figures grow with message size, connections and depth
	$(GO) -C bench run . -mode growth

bench-isolation: build ## what one misbehaving client costs the others
	$(GO) -C bench run . -mode isolation -rounds 5

bench-monitors: build ## what ten open consoles and all who scrape cost the throughput
	$(GO) -C bench run . -mode monitors -rounds 12 -time 10s

bench-backlog: build ## ten million small messages, then 5 GB: memory, restart, new traffic on top
	QUORATE_BACKLOG=10000000 QUORATE_BACKLOG_SIZE=100 $(GO) test -count=1 -timeout 40m -run TestBacklog/queues=1$$ -v ./test
	QUORATE_BACKLOG=5000000 $(GO) test -count=1 -timeout 40m -run TestBacklog/queues=100$$ -v ./test

backup: build ## copy 5 GB and ten million messages (MESSAGES, SIZE) under load; measure, restore, compare
	QUORATE_BACKUP=$(or $(MESSAGES),10000000) QUORATE_BACKUP_SIZE=$(or $(SIZE),500) $(GO) test -count=1 -timeout 0 -run TestBackupUnderLoad -v ./test

LINE_TIME ?= 60m
site: build ## cut the line between two sites for LINE_TIME (60m) under load; the second catches up, takes over, and hands back
	QUORATE_LINE=$(LINE_TIME) $(GO) test -count=1 -timeout 0 -run TestBrokenLine -v ./test

site-load: build ## how far a second site is behind one of NODES (3) that passes on messages as fast as it can for SITE_TIME (2m)
	QUORATE_SITE_NODES=$(or $(NODES),3) QUORATE_SITE_TIME=$(or $(SITE_TIME),2m) $(GO) test -count=1 -timeout 0 -run TestSiteUnderLoad -v ./test

fuzz: ## run every fuzzer for FUZZTIME (60s)
	./scripts/fuzz.sh $(FUZZTIME)

# SEED=n, BINARY=path, ACTIVEMQ=version, SCENARIO='text', SHRINK=n (failures to shrink)
test-combinations: $(if $(BINARY)$(ACTIVEMQ),,build) ## run generated combinations of features for TIME (10m) and account for every message; see docs/combinations.md
	QUORATE_SEED=$(SEED) QUORATE_BINARY=$(abspath $(or $(BINARY),bin/quorate)) $(GO) test -count=1 -timeout 0 -v ./test/combinations \
		-time $(or $(TIME),10m) -shrink $(or $(SHRINK),5) $(if $(ACTIVEMQ),-activemq) $(if $(SCENARIO),-scenario '$(SCENARIO)')

# DRIVER=peers|zookeeper, NODES=3|5, SEED=…, RATE=…, CLUSTERS=…, FAULTS=a,b,c (FAULTS=list prints them)
torture: deps ## do harm of every kind to real clusters for TORTURE_TIME (10m), and judge; see docs/torture.md
	$(GO) run ./test/torture -enter -for $(TORTURE_TIME) $(torture)

torture = $(if $(DRIVER),-driver $(DRIVER)) $(if $(NODES),-nodes $(NODES)) $(if $(SEED),-seed $(SEED)) \
	$(if $(RATE),-rate $(RATE)) $(if $(CLUSTERS),-clusters $(CLUSTERS)) $(if $(FAULTS),-faults $(FAULTS))

recoveries: build ## take the disks of a majority away under load, ROUNDS (5) times, recover, have lost disks turn up again, and judge what is left
	QUORATE_RECOVERIES=$(ROUNDS) $(GO) test -count=1 -timeout 0 -run TestRecoveries -v ./test

torture-hours: ## how long which revision was tortured so far
	$(GO) run ./test/torture ledger

ROUNDS ?= 5
availability: deps ## the longest time without a confirmed send, for each kind of fault
	$(GO) run ./test/torture -survey $(ROUNDS) $(torture)

crowd: deps ## 10,000 connections over 1,000 queues for TORTURE_TIME (10m), with a fault each half minute
	$(GO) run ./test/torture -crowd 10000 -driver peers -memory 1000000000 -for $(TORTURE_TIME) $(torture)

disks: ## take power, disks and clocks from a cluster under load for TORTURE_TIME (10m)
	QUORATE_DISKS=$(TORTURE_TIME) $(GO) test -count=1 -timeout 0 -run TestLong -v ./test/disks

SIM_TIME ?= 10m
sim: ## simulate clusters in virtual time for SIM_TIME (10m); SEED=n tells the whole story of one
	QUORATE_SIM=$(if $(SEED),story QUORATE_SEED=$(SEED),$(SIM_TIME)) $(GO) test -count=1 -timeout 0 -run TestSeeds -v ./test/sim

NETWORK_TIME ?= 10m
network: build ## forward RATE (4000) messages a second between a cluster of NODES (3) and an ActiveMQ for NETWORK_TIME (10m) while both are killed, and judge
	QUORATE_NETWORK=$(NETWORK_TIME) QUORATE_NETWORK_NODES=$(NODES) QUORATE_NETWORK_RATE=$(RATE) $(GO) test -count=1 -timeout 0 -run 'TestNetwork$$|TestNetworkReplay|TestLongNetwork' -v ./test

MUTANT_TIME ?= 10m
mutants: ## plant bugs, one at a time, and let the simulation find each within MUTANT_TIME (10m)
	QUORATE_MUTANTS=$(MUTANT_TIME) MUTANT=$(MUTANT) $(GO) test -count=1 -timeout 0 -run TestMutants -v ./test/sim

model: ## check the models of founding, elections and the lease, and their mutants, with spin
	./scripts/model.sh

compat: build ## CLIENTS (5.15.3 5.19.12 6.4.0) and every version of their protocol against real nodes, as a table; then the resource adapter, ActiveMQ-CPP if installed, clients of AMQP and MQTT, side by side with a real ActiveMQ, and every page of the console
	QUORATE_COMPAT="$(or $(CLIENTS),all)" $(GO) test -count=1 -timeout 120m -run 'Compatibility$$|TestBesideActiveMQ|TestAMQPClients|TestMQTTClients|TestQpid' -v ./test
	QUORATE_PAGES=1 $(GO) test -count=1 -timeout 20m -run TestPages -v ./console/web

monitors: build ## check metrics, dashboard, alert rules and Helm chart with a real Prometheus and a real API server of Kubernetes, and ask a node with Telegraf
	tools=$$(./scripts/monitors.sh) && \
	$$tools/promtool test rules deploy/monitoring/alerts_test.yml && \
	$$tools/helm lint --strict deploy/helm/quorate && \
	QUORATE_MONITORS=$$tools $(GO) test -count=1 -timeout 30m -run 'TestPrometheus$$|TestChart$$|TestProxies$$' -v ./test && \
	QUORATE_BINARY=$(CURDIR)/bin/quorate $(GO) -C test/monitors test -count=1 .

# The releases that clusters may still run.
RELEASED ?= fa9011f $(LAST_RELEASE)
upgrade: build ## for each commit in RELEASED, upgrade a cluster node by node under load, and downgrade it again
	for commit in $(RELEASED); do \
		binary=$$(./scripts/released.sh $$commit) && \
		QUORATE_RELEASED=$$binary QUORATE_RELEASED_COMMIT=$$commit $(GO) test -count=1 -timeout 60m -run TestUpgrade -v ./test || exit; \
	done

RELEASE ?= $(LAST_RELEASE)
record-release: ## record the store and the backup in test/released/testdata with the binary of RELEASE (the latest)
	binary=$$(./scripts/released.sh $(RELEASE)) && $(GO) test -count=1 -run TestRecord ./test/released -record $(RELEASE) -binary $$binary

KILLS ?= 20
test-article: deps build ## kill the master of a ZooKeeper cluster KILLS (20) times, with Java clients and a bridge to ActiveMQ, and account for every message (root)
	QUORATE_ARTICLE=$(KILLS) $(GO) test -count=1 -timeout 0 -run TestArticleAccounting -v ./test

protection: build ## give clusters under all kinds of load users and TLS, node by node
	QUORATE_PROTECTION=1 $(GO) test -count=1 -timeout 30m -run TestProtectedWhileItServes -v ./test

migration: build ## move MESSAGES (100000) of a real ActiveMQ into a cluster and back, while applications run and everybody is killed; run the commands of docs/importing.md for a single broker
	QUORATE_MIGRATION=$(or $(MESSAGES),100000) $(GO) test -count=1 -timeout 60m -run 'TestMigration|TestInPlace' -v ./test

import-stores: ## import stores that real ActiveMQ 5.15, 5.18 and 6 write, and follow docs/importing.md with a real cluster; RECORD=1 renews the recorded stores
	$(GO) test -count=1 -timeout 60m -v ./test/imports -activemq $(if $(RECORD),-record -run TestStores)

import-bench: ## import MESSAGES (1000000) of 1 KiB from LevelDB and KahaDB; STORES=directory keeps the stores for the next run
	$(GO) test -count=1 -timeout 60m -v ./test/imports -run TestSpeed -messages $(or $(MESSAGES),1000000) -stores '$(abspath $(STORES))'

beside: build ## give the same files and frames to a real ActiveMQ; each difference has to be in docs/differences.md
	QUORATE_BESIDE=1 $(GO) test -count=1 -timeout 20m -v ./test/beside

CONSOLES ?= 5.15.16
consoles: build ## compare the refusals of port 8161 with those of the ActiveMQ versions in CONSOLES, with their stock files
	QUORATE_CONSOLES=$$(./scripts/consoles.sh $(CONSOLES)) $(GO) test -count=1 -timeout 30m -v ./test/consoles

translation: ## record again what a real ActiveMQ shows clients of each protocol, and what clients of AMQP write
	$(GO) test -count=1 -run TestRecorded ./test/translation -record

screenshots: build ## take the pictures of docs/console.md again
	QUORATE_SCREENSHOTS=$(CURDIR)/docs/pictures $(GO) test -count=1 -run TestScreenshots -v ./test

openwire-recordings: ## record again what ActiveMQ's client and broker write, for the tests of openwire/wire
	path=$$(./scripts/activemq.sh) && cd openwire/wire/testdata && \
	java -cp "$$path" record/Vectors.java > vectors.new && mv vectors.new vectors.txt && \
	java --add-opens java.base/java.lang=ALL-UNNAMED -cp "$$path" record/Sessions.java .

deps: ## install the linters and the packages that the tests drive (Debian)
	./scripts/deps.sh

dist: ## build archives, .deb and .rpm into dist/ for Linux on ARCHS (amd64 arm64), and archives for OTHERS (macOS, Windows)
	VERSION=$(VERSION) ./scripts/dist.sh

packages: ## boot a bare Debian, and install, use, upgrade and remove the .deb there (root, systemd-container, debootstrap)
	ARCHS=$$(dpkg --print-architecture) OTHERS= VERSION=$(VERSION) ./scripts/dist.sh
	./test/packages/run.sh

clean: ## remove what was built
	rm -rf bin dist .cache

limits: build ## measure refusals at each limit, and how time and memory grow with the input
	QUORATE_LIMITS=$(CURDIR)/bin/quorate $(GO) test -count=1 -timeout 60m -v ./test/limits
