# Generated scenarios. test/README.md describes them.
SCENARIOS = go test ./test/scenarios -tags e2e -vet=off -count=1 -v -timeout 0
# How many demos run at once.
PARALLEL ?= 2

# Run generated scenarios on the demo: [SEED=n] [RUNS=n] [FILE=scenario.yaml] [BIN=dir]
.PHONY: scenarios
scenarios: $(if $(BIN),envoy,build)
	$(SCENARIOS) -run '^TestGenerated$$' -parallel $(PARALLEL) -seed '$(SEED)' -runs '$(or $(RUNS),1)' -file '$(abspath $(FILE))' -bin '$(abspath $(BIN))'

# Run the committed scenario that is too slow for CI.
.PHONY: scenarios-long
scenarios-long: build
	$(SCENARIOS) -run '^TestGenerated$$' -file '$(abspath test/scenarios/testdata/long/healing.yaml)'

# Run the committed scenarios.
.PHONY: scenarios-short
scenarios-short: build
	$(SCENARIOS) -run '^Test(Fixed|MutantsApply)$$' -parallel 4

# Verify that scenarios reject deliberately broken builds: [MUTANT=name]
.PHONY: mutants
mutants: build
	$(SCENARIOS) -run '^TestMutants(Apply)?$$' -parallel $(PARALLEL) -mutants '$(or $(MUTANT),*)'
