# Isthmus. Two commands matter: `make demo` and `make test`; `make` alone lists the rest.
SHELL := /bin/sh
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
# Tests would disturb each other's timeouts, so only make test runs targets at once.
ifndef AT_ONCE
.NOTPARALLEL:
endif
MAKEFLAGS += --no-print-directory

# One set of flags for building, testing and linting, here and in what is called from here, so that all of them share one build cache.
# Notes for debuggers cost the compiler a fifth of its time; dlv, which has its own flags, makes them. Version control is read below, by git
# itself: Go's own stamping fails in a clone that belongs to another user.
export GOFLAGS := -trimpath -buildvcs=false -gcflags=all=-dwarf=false
export CGO_ENABLED := 0
# go.mod names the one Go that builds, tests and releases everything. Any other Go downloads it as a module.
export GOTOOLCHAIN := go$(shell sed -n 's/^go //p' go.mod)
# The gofmt on PATH is that of the installed Go, and releases align tables differently.
GOFMT = "$$(go env GOROOT)/bin/gofmt"

VERSION := $(shell hack/version.sh 2>/dev/null || echo dev)
COMMIT := $(shell git rev-parse HEAD 2>/dev/null)
LDFLAGS := -w -X isthmus.dev/isthmus/internal/version.version=$(VERSION) -X isthmus.dev/isthmus/internal/version.commit=$(COMMIT)

# What runs concurrently with shared state; these are tested under the race detector as well.
RACE := ./discovery/etcd/... ./controlplane/world/... ./controlplane/allocate/commit/... ./controlplane/translate/build/... ./controlplane/proxies/xdsserver/... ./controlplane/proxies/... ./controlplane/telemetry/... ./xds/... ./federation/streams/... ./federation/... \
	./federation/gossip/... ./federation/observe/... ./federation/tunnel/... ./proxy/... ./proxy/telemetry/metrics/... ./proxy/identity/spiffe/... ./proxy/telemetry/... ./controlplane/telemetry/tap/... ./controlplane/telemetry/otlp/... ./dashboard/... ./test/kit/meshtest/... \
	./controlplane/internal/... ./federation/internal/... ./proxy/internal/... ./federation/gateways/resolve/... ./controlplane/platform/... \
	./discovery/kube/... ./proxy/dns/... ./cmd/...
# The part of RACE that continuous integration runs. These link neither etcd nor Kubernetes clients, which take minutes to compile again.
RACE_SHORT := ./federation/tunnel/... ./federation/gossip/... ./federation/streams/... ./xds/... ./proxy/dns/... ./proxy/ondemand \
	./proxy/tcpconn/relay ./controlplane/world ./controlplane/proxies/xdsserver ./controlplane/proxies ./controlplane/allocate/commit
# $(call tier,DIRECTORY,TAGS) matches the tests whose files have one of these build tags.
tier = '$(or $(shell hack/tier.sh $(1) $(2)),$(error cannot list the tests of $(2)))'
UNIT = $(shell GOTOOLCHAIN=$(GOTOOLCHAIN) go list ./... | grep -v -e /test/e2e -e /test/spire -e /test/release -e /test/machines -e /test/replicas -e /test/networks -e /test/rootkey -e /test/verifiers -e '/test/scenarios$$')
# The packages of UNIT whose tests start real servers, whole control planes, pip, openssl or nft, or simulate a federation.
# make test-integration runs them.
INTEGRATION := federation controlplane/translate test/kit/meshtest controlplane/translate/build controlplane proxy \
	controlplane/translate/disruption controlplane/platform/standalone controlplane/telemetry controlplane/telemetry/promapi \
	federation/gossip federation/streams discovery/etcd proxy/tcpconn/suspect proxy/tcpconn/deadport proxy/rewrite/priority \
	proxy/rewrite/loopback proxy/machine dashboard demo deploy test/compat test/bench controlplane/proxies/proxyserver hack \
	controlplane/platform/kubernetes federation/authority trust/crosscert proxy/redirect
# make test runs these too, with -short: without Envoy, and with a fifth of each property's inputs.
SHORTENED := controlplane/translate controlplane/translate/build

# The slowest packages wait for Envoy and for timers three quarters of the time, so more packages run at once than there are CPUs.
# Less garbage collection saves the compiler, the linker and the tests CPU time. End-to-end tests keep the programs' own settings.
TEST_PACKAGES = GOGC=300 go test -vet=off -p $$(($$(nproc) + 2)) -timeout 20m
# In make test, the compiler and the package tests get the CPU time that the smoke tests' proxies leave.
NICE = $(if $(AT_ONCE),nice env)
TEST_E2E = go run ./hack/gotest ./test/e2e/... -vet=off -count=1 -timeout 50m

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-20s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: doctor
doctor: ## check the kernel's features and the programs that each target runs, and suggest fixes
	@hack/doctor.sh

.PHONY: build
build: binaries envoy ## build bin/ and fetch Envoy into .tools/

BINARIES_DIR := bin

.PHONY: require-go
require-go:
	@command -v go >/dev/null || { echo 'build: error: Go is missing' >&2; echo 'build: hint: run make doctor' >&2; exit 1; }

.PHONY: binaries
binaries: require-go
	go build -ldflags '$(LDFLAGS)' -o $(BINARIES_DIR)/ ./cmd/...

.PHONY: cli
cli: require-go ## build only bin/isthmus, also on macOS
	go build -ldflags '$(LDFLAGS)' -o bin/ ./cmd/isthmus

.PHONY: envoy
envoy:
	@hack/envoy.sh

PREFIX ?= /usr/local

.PHONY: install
install: build ## install the binaries and Envoy below PREFIX (default /usr/local)
	install -d "$(DESTDIR)$(PREFIX)/bin" "$(DESTDIR)$(PREFIX)/libexec/isthmus"
	install bin/isthmus bin/isthmus-controlplane bin/isthmus-proxy bin/isthmus-shop "$(DESTDIR)$(PREFIX)/bin/"
	install "$${ISTHMUS_ENVOY:-.tools/envoy}" "$(DESTDIR)$(PREFIX)/libexec/isthmus/envoy"

.PHONY: demo
demo: build ## run three local clusters with Envoy, without root; Ctrl-C stops them
	@exec bin/isthmus demo up

.PHONY: test
test: build capabilities ## after each edit: unit tests, and join, failover, rotation and the dashboard's API with real Envoy
	@$(MAKE) AT_ONCE=1 --jobs --assume-old=build e2e-smoke unit-quick

.PHONY: test-integration
test-integration: build capabilities verify-dashboard unit-integration e2e-integration ## before a pull request: tests with real servers and a browser, simulations, more end-to-end tests

# The release gate and the searches, quickest stages first. Each is a target that builds what it needs; hack/testall records its result.
GATE_STAGES = compat lint-new docs verify-dashboard unit e2e scenarios-short race test-spire test-networks test-root-key test-replicas \
	test-verifiers test-federation scenarios-long e2e-long compat-guides test-release test-machines $(KUBE_STAGES)
SEARCH_STAGES = scenarios mutants soak-trust fuzz soak
# A stage that STAGES names must pass at this commit. Otherwise its pass at an earlier one is enough.
STAGES =
run-stages = RUNS=$(or $(RUNS),20) go run ./hack/testall $(or $(STAGES),-keep-earlier $(1))

.PHONY: test-all
test-all: capabilities ## the release gate, resuming an earlier run (STAGES); takes hours, and needs root, a C compiler, micromamba, mmdebstrap, buildah, jq and rpm
	@$(call run-stages,$(GATE_STAGES))

.PHONY: test-search
test-search: capabilities ## search for new faults with random scenarios, fuzzing and soaks (STAGES); takes hours, and needs root
	@$(call run-stages,$(SEARCH_STAGES))

# The scheduled workflow runs a job for each.
.PHONY: list-stages
list-stages:
	@echo $(GATE_STAGES) $(SEARCH_STAGES)

# Names what this machine lacks before the tests that need it fail.
.PHONY: capabilities
capabilities:
	@hack/doctor.sh $(filter test test-integration,$(MAKECMDGOALS)) || echo 'test: warning: some tests below will fail for what is missing above' >&2

# A server that counts shared limits, with its Redis: tests run it.
.PHONY: ratelimit
ratelimit:
	@hack/ratelimit/ratelimit.sh

# A real OpenTelemetry collector: tests read back what it was sent.
.PHONY: collector
collector:
	@hack/collector/collector.sh

# A real Prometheus: tests compare its answers with ours, and have its promtool test the alerts.
.PHONY: prometheus
prometheus:
	@hack/prometheus.sh

.PHONY: unit unit-quick unit-integration
unit: build ratelimit prometheus ## the package tests of both test and test-integration
	$(TEST_PACKAGES) $(UNIT)

unit-quick: build
	@$(NICE) $(TEST_PACKAGES) $(filter-out $(INTEGRATION:%=isthmus.dev/isthmus/%),$(UNIT))
	$(if $(SHORTENED),$(NICE) $(TEST_PACKAGES) -short $(SHORTENED:%=./%))

unit-integration: build ratelimit prometheus
	$(TEST_PACKAGES) $(INTEGRATION:%=./%)

.PHONY: check
check: unit-quick vet lint verify-gen ## what to run before a commit: unit tests, vet, lint, format, generated code

.PHONY: race
race: build ratelimit prometheus ## the concurrent packages under the race detector (needs a C compiler)
	@CGO_ENABLED=1 go env CC | { read -r cc rest; command -v "$$cc" >/dev/null; } || { echo 'race: error: no C compiler, Go needs one for its race detector' >&2; \
		echo 'race: hint: install gcc' >&2; exit 1; }
	CGO_ENABLED=1 go test -race -vet=off -timeout 30m $(RACE)

.PHONY: race-short
race-short:
	CGO_ENABLED=1 go test -race -vet=off $(RACE_SHORT)

# Only fills the build cache, so that CI can compile on idle CPU time.
.PHONY: race-short-build
race-short-build:
	CGO_ENABLED=1 go list -race -export -test -deps $(RACE_SHORT) >/dev/null

.PHONY: fuzz
fuzz: ## fuzz every parser of untrusted input with 20,000 inputs each (FUZZ_INPUTS)
	@hack/fuzz.sh

.PHONY: dashboard
dashboard: ## build dashboard/dist from dashboard/web
	@hack/web.sh

.PHONY: verify-dashboard
verify-dashboard:
	@hack/web.sh --verify

.PHONY: e2e e2e-smoke e2e-integration
e2e: e2e-smoke e2e-integration ## the end-to-end tests of both test and test-integration: whole clusters with real Envoy

e2e-smoke: build
	$(TEST_E2E) -run $(call tier,test/e2e,smoke)

e2e-integration: build ratelimit
	$(TEST_E2E) -skip $(call tier,test/e2e,smoke long released kube)
	go test ./test/replicas -vet=off -count=1 -skip '^TestSurvives'

.PHONY: e2e-long
e2e-long: build ratelimit collector ## the long end-to-end tests, with the upgrade from the previous release
	ISTHMUS_SOAK=90s go run ./hack/gotest ./test/e2e/... -count=1 -timeout 2h -run $(call tier,test/e2e,long)

.PHONY: test-replicas
test-replicas: build ## freeze, partition, restart and kill three control-plane replicas and their etcd, under load
	go test ./test/replicas -count=1 -v -timeout 1h -run '^TestSurvives'

.PHONY: test-networks
test-networks: build ## federate through firewalls, a hub and an HTTP proxy
	@hack/tinyproxy.sh
	go test ./test/networks -count=1

.PHONY: test-root-key
test-root-key: build ## keep the root CA key in a real Vault and in SoftHSM (root, micromamba)
	go test ./test/rootkey -vet=off -count=1 -parallel 4 -timeout 20m

.PHONY: test-verifiers
test-verifiers: ## verify workloads under corporate CAs with OpenSSL, Go, go-spiffe, Java, Node and Python
	go test ./test/verifiers -vet=off -count=1 -v

.PHONY: soak-trust
soak-trust: build ## rotate the root CA 60 times (ISTHMUS_TRUST_ROUNDS) under 100,000 requests; takes 20 minutes
	ISTHMUS_TRUST_ROUNDS=$${ISTHMUS_TRUST_ROUNDS:-60} go test ./test/e2e -run 'TestRotation$$' -count=1 -v -timeout 2h

.PHONY: soak-idle
soak-idle: build ## hold idle and busy sessions between clusters for 2 hours behind a 60 s idle limit (root)
	go test ./test/e2e -run 'TestSessionsSurviveIdleLimit$$' -count=1 -v -timeout 2h15m

.PHONY: figures-trust
figures-trust: build ## measure root CA rotation, eviction, rejoin and authority restore
	@go test ./federation/document ./federation ./controlplane/proxies/proxyserver ./test/e2e -p 1 -count=1 -v -timeout 30m \
		-run '^(TestRotationOfThousand|TestSleeper|TestRestore|TestReissue|TestRotation|TestEvict)$$' | \
		awk '/figure: / { sub(/.*figure: /, ""); print; fflush() } /^(FAIL|--- FAIL)/ { print; bad = 1 } END { exit bad }'

.PHONY: test-spire
test-spire: envoy ## a cluster with a real SPIRE server, which is built first (needs a C compiler)
	@hack/spire/spire.sh
	ISTHMUS_SPIRE_SERVER=$(CURDIR)/.tools/spire-server go test ./controlplane ./controlplane/proxies/proxyserver ./test/spire -run '^TestSPIRE|^TestRotation' -count=1 -v

.PHONY: bench
bench: build ## measure the figures that the documentation quotes
	go test ./test/bench ./test/bench/compare ./test/replicas ./controlplane/analyze ./cli/resource -run '^$$' -bench . -benchtime 1x -timeout 90m
	@$(MAKE) figures-telemetry

# The simulation stores its figures in FEDERATION_RESULTS, and plots all stored sizes in an SVG file beside it.
MEMBERS ?= 100
FAULT_MEMBERS ?= 20
FEDERATION_RESULTS ?= docs/images/federation.json
FIGURES = awk '{ sub(/.*figure: /, "") } !/^(=== RUN| *--- PASS|PASS|ok )/ { print; fflush() } /^ *(FAIL|--- FAIL|panic)/ { bad = 1 } END { exit bad }'

.PHONY: bench-federation
bench-federation: build simulate-federation ## simulate a federation of MEMBERS clusters, then measure a real hub among as many
	go test ./test/bench -vet=off -run '^$$' -bench '^BenchmarkFederationHub$$' -benchtime 1x -timeout 30m -members $(MEMBERS)

.PHONY: simulate-federation
simulate-federation:
	@GOGC=400 GOMEMLIMIT=14GiB go test ./federation -vet=off -count=1 -v -timeout 2h -run '^TestSimulatedFigures$$' \
		-members $(MEMBERS) -results $(abspath $(FEDERATION_RESULTS)) | $(FIGURES)

.PHONY: confirm-federation
confirm-federation: ## compare the simulation's bytes with those of 30 real control planes
	@$(MAKE) --no-print-directory simulate-federation MEMBERS=30
	go test ./test/kit/meshtest -vet=off -run '^$$' -bench '^BenchmarkThirtyControlPlanes$$' -benchtime 1x -timeout 30m \
		-simulated $(abspath $(FEDERATION_RESULTS))

.PHONY: test-federation
test-federation: ## simulate mass joins, a partition, restarts, a long absence and a slow importer among FAULT_MEMBERS clusters, and SEEDS drawn histories
	@go test ./federation -vet=off -count=1 -v -timeout 2h -run '^TestSimulatedFaults$$' -fault-members $(FAULT_MEMBERS) | $(FIGURES)
	@GOGC=400 go test ./federation -vet=off -count=1 -v -timeout 2h -run '^TestSimulatedSeeds$$' -seeds $(or $(SEEDS),200) | $(FIGURES)

# Benchmarks and tests beside the code that they are about. Each has its baseline in the same run.
.PHONY: figures-telemetry
figures-telemetry: build ## measure the cost of collecting, storing and exchanging metrics
	@go test ./controlplane/translate ./controlplane/telemetry/... ./controlplane/telemetry/stat ./federation/observe/... ./proxy/telemetry/metrics/... -p 1 -count=1 -v \
		-timeout 30m -run '^(TestHostilePeers|TestQuiet|TestReportSize|TestFigures|TestBudget)$$' -bench '^Benchmark(Counting|Hour|Query|Add|Proxies|Edges)$$' -benchtime 1x | \
		awk '/figure: / { sub(/.*figure: /, ""); print; fflush() } /^Benchmark.*\t/ { print; fflush() } /^(FAIL|--- FAIL)/ { print; bad = 1 } END { exit bad }'

.PHONY: docs
docs: ## build the manual as a site with search in .cache/docs/site; fails on a broken link
	@hack/docs/build.py

.PHONY: gen
gen: ## regenerate the wire formats' Go code from api/
	@hack/gen.sh

.PHONY: verify-gen
verify-gen:
	@hack/gen.sh --verify

.PHONY: fmt
fmt: ## format Go code and .proto files
	$(GOFMT) -w $$(git ls-files -co --exclude-standard '*.go')
	@hack/tools.sh buf
	.tools/buf format -w

.PHONY: vet
vet:
	go vet ./...

.PHONY: lint
lint: ## check formatting, staticcheck, and the size and import rules
	@hack/tools.sh staticcheck
	@unformatted=$$($(GOFMT) -l $$(git ls-files -co --exclude-standard '*.go')); [ -z "$$unformatted" ] || { \
		echo "lint: error: not formatted: $$unformatted" >&2; echo 'lint: hint: run make fmt' >&2; exit 1; }
	.tools/staticcheck ./...
	go test ./test/arch

.PHONY: lint-new
lint-new: ## lint the Go and TypeScript files added since release 0.2.0; newer ones with golangci-lint too
	@hack/lint-new.sh

.PHONY: compat
compat: binaries ## check that the interfaces of the previous release still exist
	@hack/compat.sh

.PHONY: compat-guides
compat-guides: build ## run the demo guides of the previous release against this build
	go run ./hack/gotest ./test/e2e -vet=off -count=1 -timeout 1h -run $(call tier,test/e2e,released)

.PHONY: clean
clean: ## remove what was built and fetched
	@! ls .cache/kind/*.id >/dev/null 2>&1 || { echo 'clean: error: .cache/kind records running clusters; run make kind-down first' >&2; exit 1; }
	rm -rf bin dist .tools .cache

include hack/kube/kube.mk
include hack/release/release.mk
include test/scenarios/scenarios.mk
include test/bench/compare/compare.mk
include test/bench/kubecost/kubecost.mk
