# Isthmus. Two commands matter: `make demo` and `make test`; `make` alone lists the usual ones.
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

# A test file's build tag is its tier; see test/README.md. Files without one hold the quick tests and the helpers.
TIERS := $(shell cat hack/tiers.txt)
# The packages with integration tests. Naming only these saves linking and running the others again.
INTEGRATION = $(sort $(dir $(shell grep -rlE '^//go:build .*\<integration\>' --include='*_test.go' --exclude-dir=node_modules ./*/)))
# Continuous integration runs the race detector on these. They link neither etcd nor Kubernetes clients, which take minutes to compile.
RACE_SHORT = -tags integration $(shell cat .ci/race-packages)

# The slowest packages wait for Envoy and for timers three quarters of the time, so more packages run at once than there are CPUs.
# Less garbage collection saves the compiler, the linker and the tests CPU time. End-to-end tests keep the programs' own settings.
TEST_PACKAGES = GOGC=300 go test -vet=off -p $$(($$(nproc) + 2)) -timeout 20m
# In make test, the compiler and the package tests get the CPU time that the smoke tests' proxies leave.
NICE = $(if $(AT_ONCE),nice env)
# For slow tests: it prints a line as each ends, and repeats the failures last.
GOTESTSUM = hack/tools.sh gotestsum && .tools/gotestsum --format testname --
TEST_E2E = $(GOTESTSUM) ./test/e2e/... -vet=off -count=1 -timeout 50m

.PHONY: help
help:
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-20s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo 'test/README.md has the other tests, and the benchmarks.'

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

# Build only bin/isthmus, also on macOS.
.PHONY: cli
cli: require-go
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

# Search for new faults with random scenarios, fuzzing and soaks (STAGES); takes hours, and needs root.
.PHONY: test-search
test-search: capabilities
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
unit: unit-quick unit-integration

unit-quick: build
	@$(NICE) $(TEST_PACKAGES) ./...

unit-integration: build ratelimit prometheus
	$(TEST_PACKAGES) -tags integration $(INTEGRATION)

.PHONY: check
check: unit-quick vet lint verify-gen ## what to run before a commit: unit tests, vet, lint, format, generated code

# The package tests under the race detector (needs a C compiler).
.PHONY: race
race: build ratelimit prometheus
	@CGO_ENABLED=1 go env CC | { read -r cc rest; command -v "$$cc" >/dev/null; } || { echo 'race: error: no C compiler, Go needs one for its race detector' >&2; \
		echo 'race: hint: install gcc' >&2; exit 1; }
	CGO_ENABLED=1 go test -race -vet=off -timeout 30m -tags integration ./...

.PHONY: race-short
race-short:
	CGO_ENABLED=1 go test -race -vet=off $(RACE_SHORT)

# Only fills the build cache, so that CI can compile on idle CPU time.
.PHONY: race-short-build
race-short-build:
	CGO_ENABLED=1 go list -race -export -test -deps $(RACE_SHORT) >/dev/null

# Fuzz every parser of untrusted input with 20,000 inputs each (FUZZ_INPUTS).
.PHONY: fuzz
fuzz:
	@hack/fuzz.sh

# Build dashboard/dist from dashboard/web.
.PHONY: dashboard
dashboard:
	@hack/web.sh

.PHONY: verify-dashboard
verify-dashboard:
	@hack/web.sh --verify

# The end-to-end tests of both test and test-integration: whole clusters with real Envoy.
.PHONY: e2e e2e-smoke e2e-integration
e2e: e2e-smoke e2e-integration

e2e-smoke: build
	$(TEST_E2E) -tags smoke

e2e-integration: build ratelimit
	$(TEST_E2E) -tags e2e
	go test ./test/replicas -tags e2e -vet=off -count=1 -skip '^TestSurvives'

# The long end-to-end tests, with the upgrade from the previous release (root, a memory cgroup controller).
.PHONY: e2e-long
e2e-long: build ratelimit collector
	export ISTHMUS_SOAK=90s && $(GOTESTSUM) ./test/e2e/... -count=1 -timeout 2h -tags long

# Freeze, partition, restart and kill three control-plane replicas and their etcd, under load.
.PHONY: test-replicas
test-replicas: build
	go test ./test/replicas -tags e2e -count=1 -v -timeout 1h -run '^TestSurvives'

# Federate through firewalls, a hub and an HTTP proxy.
.PHONY: test-networks
test-networks: build
	@hack/tinyproxy.sh
	go test ./test/networks -tags long -count=1

# Keep the root CA key in a real Vault and in SoftHSM (root, micromamba).
.PHONY: test-root-key
test-root-key: build
	go test ./test/rootkey -tags long -vet=off -count=1 -parallel 4 -timeout 20m

# Verify workloads under corporate CAs with OpenSSL, Go, go-spiffe, Java, Node and Python.
.PHONY: test-verifiers
test-verifiers:
	go test ./test/verifiers -tags long -vet=off -count=1 -v

# Rotate the root CA 60 times (ISTHMUS_TRUST_ROUNDS) under 100,000 requests; takes 20 minutes.
.PHONY: soak-trust
soak-trust: build
	ISTHMUS_TRUST_ROUNDS=$${ISTHMUS_TRUST_ROUNDS:-60} go test ./test/e2e -tags long -run 'TestRotation$$' -count=1 -v -timeout 2h

# Hold idle and busy sessions between clusters for 2 hours behind a 60 s idle limit (root).
.PHONY: soak-idle
soak-idle: build
	go test ./test/e2e -tags long -run 'TestSessionsSurviveIdleLimit$$' -count=1 -v -timeout 2h15m

# A cluster with a real SPIRE server, which is built first (needs a C compiler).
.PHONY: test-spire
test-spire: envoy
	@hack/spire/spire.sh
	ISTHMUS_SPIRE_SERVER=$(CURDIR)/.tools/spire-server go test ./controlplane ./controlplane/proxies/proxyserver ./test/spire -tags integration,long -run '^TestSPIRE|^TestRotation' -count=1 -v

.PHONY: docs
docs: ## build the manual as a site with search in .cache/docs/site; fails on a broken link
	@hack/docs/build.py

.PHONY: gen
gen: ## regenerate the wire formats' Go code and the dashboard's types
	@hack/gen.sh

.PHONY: verify-gen
verify-gen:
	@hack/gen.sh --verify

# Format Go code and .proto files.
.PHONY: fmt
fmt:
	$(GOFMT) -w $$(git ls-files -co --exclude-standard '*.go')
	@hack/tools.sh buf
	.tools/buf format -w

.PHONY: vet
vet:
	go vet -tags $(TIERS) ./...

# Check formatting, staticcheck, and the size and import rules.
.PHONY: lint
lint:
	@hack/tools.sh staticcheck
	@unformatted=$$($(GOFMT) -l $$(git ls-files -co --exclude-standard '*.go')); [ -z "$$unformatted" ] || { \
		echo "lint: error: not formatted: $$unformatted" >&2; echo 'lint: hint: run make fmt' >&2; exit 1; }
	.tools/staticcheck -tags $(TIERS) ./...
	go test ./test/arch

# Lint the Go and TypeScript files added since release 0.2.0; newer ones with golangci-lint too.
.PHONY: lint-new
lint-new:
	@hack/lint-new.sh

# Check that the interfaces of the previous release still exist.
.PHONY: compat
compat: binaries
	@hack/compat.sh

# Run the demo guides of the previous release against this build.
.PHONY: compat-guides
compat-guides: build
	$(GOTESTSUM) ./test/e2e -vet=off -count=1 -timeout 1h -tags released

# Remove what was built and fetched.
.PHONY: clean
clean:
	@! ls .cache/kind/*.id >/dev/null 2>&1 || { echo 'clean: error: .cache/kind records running clusters; run make kind-down first' >&2; exit 1; }
	rm -rf bin dist .tools .cache

include hack/kube/kube.mk
include hack/release/release.mk
include test/scenarios/scenarios.mk
include test/bench/figures.mk
include test/bench/compare/compare.mk
include test/bench/growth/growth.mk
include test/bench/kubecost/kubecost.mk
