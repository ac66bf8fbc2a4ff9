# The same targets for people and for CI.
GO ?= go
FUZZTIME ?= 20000x
FAULT_TIME ?= $(or $(CHAOS_TIME),20s)
FAULT_LONG_TIME ?= 3m
FAULT_LONG_ROUNDS ?= 20
FAULT_LONG_SLOW_ROUNDS ?= 6
FAULT_LONG_KILLS ?= 200
FAULT_ROUNDS ?= 50
FACE_ROUNDS ?= 20
FAULT_MUTANTS ?= all
RELEASE_TARGETS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
BUILD_DFS = $(GO) build $(BUILD_FLAGS) -o bin/ ./cmd/dfs
VULNDB ?= https://vuln.go.dev
# They begin first. fsm computes while the others wait.
SLOW_PACKAGES = ./namenode ./fsm ./datanode ./cmd/internal/cli ./cluster ./mount
# Long scenarios, sweeps and simulations. Without them, and with less garbage collection in the compiler, a first
# 'make test' takes under ten minutes on two cores.
LONG_PACKAGES = ./internal/testbed/inproc ./cmd/internal/cli/opstest ./cmd/internal/cli/synctest ./datanode/chunkstore \
	./namenode/repair ./namenode/internal/striping ./test/...
SUMMARIZED_TEST = cd test/summary && $(GO) run . $(GO) -C "$(CURDIR)" test -json -vet=off -p 5 -parallel 4 -timeout 20m
WORKLOAD_TARGETS = bench-curves bench-coding bench-scale bench-reduction bench-dedup-index
RACE_PACKAGES = ./client ./client/internal/... ./cluster/raftport ./datanode/upkeep ./namenode/calls ./namenode/contacts ./namenode/duties ./namenode/proposals \
	./internal/admission ./internal/batch ./internal/serve/bundle ./internal/rpc/transport ./internal/rpc/leader ./cmd/internal/daemon/logsink ./internal/rpc/peer
RACE_CLUSTERS = Linearizable|WhileLeadersChange|WhileDataNodesEnd|LostDataNode|GrowAndShrink|DamagedChunk|RestartOfEverything|StatusAndEvents

.PHONY: race race-quick race-packages race-clusters race-compile browser browser-scale
.PHONY: all build test lint vulnerabilities compat compat-record fuzz fuzz-quick faces faults faults-long powercut faults-mutants chaos attack bench bench-start bench-listing bench-cluster drills drills-daemons release packages clean

# Checks need no data for debuggers, which takes a third of the time of compiler and linker.
CHECK_FLAGS := $(shell $(GO) env GOFLAGS) -gcflags=github.com/dfs-go/...=-dwarf=false -ldflags=-w
test race race-quick race-compile lint compat fuzz fuzz-quick faces browser browser-scale faults faults-long powercut faults-mutants chaos attack drills drills-daemons packages: export GOFLAGS := $(CHECK_FLAGS)

all: lint test

.PHONY: help
help: ## this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "%-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/dfs and the three classic commands
	$(GO) build -o bin/ ./cmd/...

test: ## the tests that need no other process, and a list of what was skipped; ALL=1 adds the long packages
	cd test/summary && $(GO) test -vet=off .
ifdef ALL
	$(SUMMARIZED_TEST) ./internal/testbed/inproc $(SLOW_PACKAGES) ./... $(TEST_FLAGS)
else
	export GOGC=400; $(SUMMARIZED_TEST) $(SLOW_PACKAGES) $$(cd ../.. && $(GO) list ./... | grep -vxF "$$($(GO) list $(LONG_PACKAGES))") $(TEST_FLAGS)
	@echo "Also skipped, since they take minutes more; 'make test ALL=1' runs them:"
	@printf '  %s\n' $(LONG_PACKAGES)
endif

.PHONY: reference tutorial
reference tutorial: export GOFLAGS := $(CHECK_FLAGS)
reference: ## write docs/reference from what --help prints
	$(GO) test -vet=off -count=1 -run ReferenceIsCurrent ./cmd/internal/cli -reference

tutorial: ## run docs/tutorial.md, and compare what it prints; needs aws and fusermount3
	$(BUILD_DFS)
	scripts/tutorial.sh bin/dfs

race: ## the same with the race detector; half an hour on two cores
	$(GO) test -race -timeout 30m ./...

race-quick: race-packages race-clusters ## the race detector on the small concurrent packages, the client, and whole clusters under faults

race-packages:
	$(GO) test -race -vet=off -p 3 -timeout 15m $(RACE_PACKAGES)

race-clusters:
	$(GO) test -race -vet=off -parallel 3 -timeout 15m -run '$(RACE_CLUSTERS)' ./internal/testbed/inproc

race-compile: ## compile what race-quick needs, ahead of time
	$(GO) list -race -export -test -f '{{""}}' $(RACE_PACKAGES) ./internal/testbed/inproc

.PHONY: coverage
coverage: export GOFLAGS := $(CHECK_FLAGS)
coverage: ## the statements that all suites reach together, or those in SUITES; needs root, and about 40 minutes
	scripts/coverage.sh $(SUITES)

lint: ## formatting, vet, staticcheck
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); \
	if [ -n "$$unformatted" ]; then echo "gofmt -w is needed for:"; echo "$$unformatted"; exit 1; fi
	$(GO) vet ./...
	$(GO) tool staticcheck ./...
	$(GO) vet -tags coverage ./cmd/dfs
	$(GO) tool staticcheck -tags coverage ./cmd/dfs
	cd test/outside && $(GO) vet ./...
	cd test/apidiff && $(GO) vet ./...
	staticcheck=$$($(GO) tool -n staticcheck) && for module in packaging/csi test/summary; do \
	(cd $$module && $(GO) vet ./... && $$staticcheck ./...) || exit; done

vulnerabilities: ## govulncheck; skipped with a message where VULNDB cannot be reached
	@if curl -fsS --max-time 20 -o /dev/null $(VULNDB)/index/db.json; then \
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.10.0 -db $(VULNDB) ./...; \
	else echo "SKIPPED: $(VULNDB) cannot be reached, so nothing was checked for known vulnerabilities"; fi

compat: ## the Go API, subcommands, flags, scripts and stored data of earlier releases; needs the git history
	cd test/apidiff && $(GO) test -vet=off -count=1 .
	$(BUILD_DFS)
	$(GO) test -vet=off -count=1 -parallel 8 ./test/compat -binary $(CURDIR)/bin/dfs
	$(GO) test -vet=off -count=1 -parallel 4 -run ReleasedScripts ./cmd/internal/cli -released-scripts

compat-record: ## add the commit RELEASE to test/compat/testdata
	test -n "$(RELEASE)"
	rm -rf bin/release && mkdir -p bin/release && git archive $(RELEASE) | tar -x -C bin/release
	cd bin/release && $(GO) build -buildvcs=false -o dfs ./cmd/dfs
	version=$$(sed -n 's/^const Version = "\(.*\)"$$/\1/p' bin/release/internal/dfs/*.go); \
	$(GO) test -count=1 ./test/compat -run Record -binary $(CURDIR)/bin/release/dfs -record $${version:-0.1.0}
	rm -rf bin/release

fuzz-quick: ## each fuzz target for a second, without coverage guidance
	GO="$(GO)" FUZZ_QUICK=1 scripts/fuzz.sh 1s

fuzz: ## each fuzz target for FUZZTIME: a count (20000x) or a time (3m)
	GO="$(GO)" scripts/fuzz.sh $(FUZZTIME)

faces: ## gateways and the mount, with other people's tools and suites, and FACE_ROUNDS kills; as root in part
	DFS_FAULTS=$(FAULT_TIME) DFS_FAULT_ROUNDS=$(FACE_ROUNDS) $(GO) test -vet=off -count=1 -parallel 3 -timeout 1h -v ./test/faces
	DFS_FAULTS=$(FAULT_TIME) $(GO) test -vet=off -count=1 -run Posix ./mount

.PHONY: outages
outages: export GOFLAGS := $(CHECK_FLAGS)
outages: ## every protocol against every failure that a cluster cannot hide; needs root
	DFS_FAULTS=$(FAULT_TIME) $(GO) test -vet=off -count=1 -parallel 7 -timeout 20m ./test/outage

CSI_TEST = cd packaging/csi && DFS_FAULT_BINARY=$(CURDIR)/bin/dfs DFS_CSI_BINARY=$(CURDIR)/bin/dfs-csi $(GO) test -vet=off -count=1 -timeout 20m -v ./test

.PHONY: build-csi csi bench-csi
csi: export GOFLAGS := $(CHECK_FLAGS)
build-csi: ## build bin/dfs and the CSI driver bin/dfs-csi
	$(BUILD_DFS)
	cd packaging/csi && $(GO) build -o $(CURDIR)/bin/ ./cmd/dfs-csi

csi: build-csi ## the CSI driver with real mounts: the sanity suite, kills, fio and PostgreSQL; ONLY=REGEXP; needs root
	$(CSI_TEST) -run 'TestDriver/$(ONLY)'

bench-csi: build-csi ## the time to create and mount a volume, and what VOLUMES=100 idle ones cost; needs root
	export TMPDIR=$${TMPDIR:-/var/tmp} DFS_CSI_VOLUMES=$(or $(VOLUMES),100); $(CSI_TEST) -run TestFigures

.PHONY: s3-tests s3-clients
s3-tests: ## ceph/s3-tests from the checkout S3_TESTS, or those of its tests that the pytest expression ONLY selects; minutes
	test -n "$(S3_TESTS)"
	DFS_FAULTS=$(FAULT_TIME) DFS_S3_TESTS=$(abspath $(S3_TESTS)) DFS_S3_TESTS_ONLY='$(ONLY)' $(GO) test -vet=off -count=1 -timeout 1h -v -run SuiteOfCeph ./test/faces

s3-clients: ## mc, OpenTofu and pgBackRest at their real work, those that are installed; as root
	DFS_FAULTS=$(FAULT_TIME) DFS_S3_CLIENTS=1 $(GO) test -vet=off -count=1 -timeout 30m -v -run RealClients ./test/faces

.PHONY: mount-suites mount-programs
mount-suites: ## pjdfstest, fsx and xfstests on mounts, from the checkouts PJDFSTEST, FSX and XFSTESTS, in which they are built; needs root
	test -n "$(PJDFSTEST)$(FSX)$(XFSTESTS)"
	DFS_FAULTS=$(FAULT_TIME) DFS_PJDFSTEST=$(abspath $(PJDFSTEST)) DFS_FSX=$(abspath $(FSX)) DFS_XFSTESTS=$(abspath $(XFSTESTS)) \
		$(GO) test -vet=off -count=1 -timeout 3h -v -run 'Pjdfstest|Fsx|Xfstests' ./test/faces

mount-programs: ## git, go, SQLite and PostgreSQL on mounts, while nodes are killed; needs root
	DFS_FAULTS=$(FAULT_TIME) DFS_PROGRAMS=1 $(GO) test -vet=off -count=1 -parallel 1 -timeout 1h -v -run TestProgram ./test/faces

BROWSER_TEST = cd test/browser && DFS_FAULTS=$(FAULT_TIME) DFS_FAULT_BINARY=$(CURDIR)/bin/dfs $(GO) test -vet=off -count=1 -parallel 8 -timeout 30m -v

browser: ## the dashboard in chromium, with axe-core from npm; SHOTS=docs/dashboard also retakes the pictures of the manual, with cwebp
	$(BUILD_DFS)
	cd test/browser && npm ci --ignore-scripts --no-audit --no-fund && $(GO) vet .
	export DFS_BROWSER_SHOTS=$(abspath $(SHOTS)); $(BROWSER_TEST) .

browser-scale: ## the dashboard with 50 DataNodes and a million files, and what it costs the leader; minutes
	$(BUILD_DFS)
	export DFS_BROWSER_SCALE=1; $(BROWSER_TEST) -run Scale .

faults: ## faults against real processes, as root in part; mixed ones for FAULT_TIME
	DFS_FAULTS=$(FAULT_TIME) $(GO) test -vet=off -count=1 -parallel 6 -timeout 30m -v ./internal/testbed/faults ./test/faults

.PHONY: earlier-releases
earlier-releases: export GOFLAGS := $(CHECK_FLAGS)
earlier-releases: ## build the releases that 'make faults' upgrades from, ahead of time
	DFS_FAULTS=1s $(GO) test -vet=off -count=1 -timeout 1h -run '^TestEarlierReleasesBuild$$' ./test/faults

faults-long: ## everything of 'make faults' for longer, about 35 minutes on two cores; needs root
	DFS_FAULTS=$(FAULT_LONG_TIME) DFS_FAULT_ROUNDS=$(FAULT_LONG_ROUNDS) DFS_FAULT_SLOW_ROUNDS=$(FAULT_LONG_SLOW_ROUNDS) \
	DFS_FAULT_KILLS=$(FAULT_LONG_KILLS) DFS_FAULT_NAMES=100000 \
	$(GO) test -count=1 -p 1 -parallel 6 -timeout 4h -v ./internal/testbed/faults ./test/faults

.PHONY: system system-ci
system system-ci: export GOFLAGS := $(CHECK_FLAGS)
system: ## a random history of users, operator and faults against real servers; SEED=N TIME=10m ONLY=REGEXP; needs root
	DFS_FAULTS=$(or $(TIME),10m) DFS_SYSTEM_SEEDS='$(SEED)' DFS_SYSTEM_ONLY='$(ONLY)' $(GO) test -vet=off -count=1 -parallel 3 -timeout 0 -v ./test/system

system-ci: ## the same with fixed seeds, in about four minutes
	DFS_FAULTS=2m DFS_SYSTEM_SEEDS='821 2039 2434' $(GO) test -vet=off -count=1 -parallel 3 -timeout 20m -v ./test/system

.PHONY: simulation
simulation: ## the planners on CLUSTERS=2000 random clusters of unequal disks, from SEED=1 on
	GOGC=800 $(GO) test -count=1 -timeout 2h -run '^TestSimulation$$' ./namenode/internal/striping -clusters $(or $(CLUSTERS),2000) -seed $(or $(SEED),1)

.PHONY: faults-extents
faults-extents: ## scattered writes beyond the bound of a file's extents, which compaction has to keep up with
	DFS_LONG=1 $(GO) test -count=1 -v -run '^TestWritesOutrunCompaction$$' ./internal/testbed/inproc

powercut: ## FAULT_ROUNDS power cuts of a whole cluster; needs root
	DFS_FAULTS=$(FAULT_TIME) DFS_FAULT_ROUNDS=$(FAULT_ROUNDS) $(GO) test -count=1 -timeout 3h -v -run '^TestPowerCut$$' ./test/faults

faults-mutants: ## planted bugs, which the scenarios must find; FAULT_MUTANTS names some; needs root
	DFS_FAULTS=$(FAULT_TIME) DFS_FAULT_MUTANTS=$(FAULT_MUTANTS) $(GO) test -count=1 -parallel 3 -timeout 2h -v -run '^TestMutants$$' ./test/faults

chaos: ## only the kills and pauses, which need no root
	DFS_FAULTS=$(FAULT_TIME) $(GO) test -count=1 -timeout 30m -v -run 'Kill|Snapshot|Wakes' ./test/faults

attack: ## strangers attack a cluster of real processes; DFS_ATTACK_TIME (4s) each, DFS_FUZZ_TIME (20s) of made-up input
	DFS_ATTACK=1 $(GO) test -vet=off -count=1 -timeout 3h -v ./test/attack

drills: ## what an operator does in bad hours, as the runbooks print it, against real processes
	scripts/drills/run.sh

drills-daemons: ## the same for separate daemons
	scripts/drills/run.sh daemons

release: ## binaries, Debian packages, SBOMs and checksums for RELEASE_TARGETS, in dist/
	GO="$(GO)" scripts/release/run.sh $(RELEASE_TARGETS)

packages: ## the package under systemd, the image, compose and Kubernetes; as root in part; RELEASE=dist tests a release
	GO="$(GO)" scripts/packages/run.sh $(RELEASE)

bench: ## micro-benchmarks; compare two runs with benchstat
	$(GO) test -run '^$$' -bench . -benchmem ./...

bench-start: ## how soon a DataNode's store serves after a crash; FILES=1000000 chunk files of 4 KiB each; COLD=1 (as root) drops caches
	TMPDIR=$${TMPDIR:-/var/tmp} DFS_BENCH_CHUNK_FILES=$(or $(FILES),1000000) DFS_BENCH_COLD=$(COLD) $(GO) test -run '^$$' -bench StartAfterCrash -benchtime 1x -timeout 1h ./datanode/chunkstore

bench-listing: ## a page of a bucket with a hundred thousand and with a million keys, aliases or delete markers
	$(GO) test -run '^$$' -bench ObjectPage -timeout 30m ./fsm

bench-cluster: ## servers beside other systems, for hours; BENCH="quick s3" selects; see scripts/bench.sh --help
	scripts/bench.sh $(BENCH)

.PHONY: bench-peers $(WORKLOAD_TARGETS)
bench-peers: ## S3 and the mount beside the other systems that are installed; needs root
	scripts/bench.sh $(BENCH) $(or $(ONLY),s3 mount)

$(WORKLOAD_TARGETS):
	scripts/bench.sh $(BENCH) $(@:bench-%=%)

.PHONY: bench-offsite
bench-offsite: ## off-site copies and imports beside rclone and restic; then for each number in FILES; needs minio
	scripts/bench.sh $(BENCH) offsite
	for files in $(or $(FILES),100000 1000000); do FILES=$$files scripts/bench.sh $(BENCH) offsite-scale || exit; done

.PHONY: import-stores
import-stores: ## imports from those of minio, weed and garage that are installed; needs root
	$(BUILD_DFS)
	DFS_OTHER_STORES=1 DFS_FAULTS=1s DFS_FAULT_BINARY=$(CURDIR)/bin/dfs $(GO) test -vet=off -count=1 -v -run ImportFromOtherStores \
	-exec "unshare -n sh -c 'ip link set lo up && exec \"\$$@\"' -" ./test/faces

.PHONY: drill-import
drill-import: ## the drill move-in, with OBJECTS=100000; needs minio
	DFS_IMPORT_OBJECTS=$(or $(OBJECTS),100000) scripts/drills/run.sh move-in

clean: ## remove what was built, and the local cluster's data
	rm -rf bin run dist
