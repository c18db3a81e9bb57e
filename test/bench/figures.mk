# The measurements behind the figures in the manual, and the federation simulation. Included by the Makefile.

# Measure the figures that the documentation quotes.
.PHONY: bench
bench: build
	go test -tags integration,e2e ./test/bench ./test/bench/compare ./test/replicas ./controlplane/analyze ./cli/resource -run '^$$' -bench . -benchtime 1x -timeout 90m
	@$(MAKE) figures-telemetry

# The simulation stores its figures in FEDERATION_RESULTS, and plots all stored sizes in an SVG file beside it.
MEMBERS ?= 100
FAULT_MEMBERS ?= 20
FEDERATION_RESULTS ?= docs/images/federation.json
FIGURES = awk '{ sub(/.*figure: /, "") } !/^(=== RUN| *--- PASS|PASS|ok )/ { print; fflush() } /^ *(FAIL|--- FAIL|panic)/ { bad = 1 } END { exit bad }'

# Simulate a federation of MEMBERS clusters, then measure a real hub among as many.
.PHONY: bench-federation
bench-federation: build simulate-federation
	go test ./test/bench -tags integration -vet=off -run '^$$' -bench '^BenchmarkFederationHub$$' -benchtime 1x -timeout 30m -members $(MEMBERS)

.PHONY: simulate-federation
simulate-federation:
	@GOGC=400 GOMEMLIMIT=14GiB go test ./federation -tags integration -vet=off -count=1 -v -timeout 2h -run '^TestSimulatedFigures$$' \
		-members $(MEMBERS) -results $(abspath $(FEDERATION_RESULTS)) | $(FIGURES)

# Compare the simulation's bytes with those of 30 real control planes.
.PHONY: confirm-federation
confirm-federation:
	@$(MAKE) --no-print-directory simulate-federation MEMBERS=30
	go test ./test/kit/meshtest -tags integration -vet=off -run '^$$' -bench '^BenchmarkThirtyControlPlanes$$' -benchtime 1x -timeout 30m \
		-simulated $(abspath $(FEDERATION_RESULTS))

# Simulate mass joins, a partition, restarts, a long absence and a slow importer among FAULT_MEMBERS clusters, and SEEDS drawn histories.
.PHONY: test-federation
test-federation:
	@go test ./federation -tags integration -vet=off -count=1 -v -timeout 2h -run '^TestSimulatedFaults$$' -fault-members $(FAULT_MEMBERS) | $(FIGURES)
	@GOGC=400 go test ./federation -tags integration -vet=off -count=1 -v -timeout 2h -run '^TestSimulatedSeeds$$' -seeds $(or $(SEEDS),200) | $(FIGURES)

# Benchmarks and tests beside the code that they are about. Each has its baseline in the same run.
# Measure the cost of collecting, storing and exchanging metrics.
.PHONY: figures-telemetry
figures-telemetry: build
	@go test -tags integration ./controlplane/translate ./controlplane/telemetry/... ./federation/observe/... ./proxy/telemetry/metrics/... -p 1 -count=1 -v \
		-timeout 30m -run '^(TestHostilePeers|TestQuiet|TestReportSize|TestFigures|TestBudget)$$' -bench '^Benchmark(Counting|Hour|Query|Add|Proxies|Edges)$$' -benchtime 1x | \
		awk '/figure: / { sub(/.*figure: /, ""); print; fflush() } /^Benchmark.*\t/ { print; fflush() } /^(FAIL|--- FAIL)/ { print; bad = 1 } END { exit bad }'

# Measure root CA rotation, eviction, rejoin and authority restore.
.PHONY: figures-trust
figures-trust: build
	@go test -tags integration,e2e,long ./federation/document ./federation ./controlplane/proxies/proxyserver ./test/e2e -p 1 -count=1 -v -timeout 30m \
		-run '^(TestRotationOfThousand|TestSleeper|TestRestore|TestReissue|TestRotation|TestEvict)$$' | \
		awk '/figure: / { sub(/.*figure: /, ""); print; fflush() } /^(FAIL|--- FAIL)/ { print; bad = 1 } END { exit bad }'
