# Generated scenarios. CONTRIBUTING.md describes them.
SCENARIOS = go test ./test/scenarios -vet=off -count=1 -v -timeout 0
# How many demos run at once.
PARALLEL ?= 2

.PHONY: scenarios
scenarios: $(if $(BIN),envoy,build) ## run generated scenarios on the demo: [SEED=n] [RUNS=n] [FILE=scenario.yaml] [BIN=dir]
	$(SCENARIOS) -run '^TestGenerated$$' -parallel $(PARALLEL) -seed '$(SEED)' -runs '$(or $(RUNS),1)' -file '$(abspath $(FILE))' -bin '$(abspath $(BIN))'

.PHONY: scenarios-long
scenarios-long: build ## run the committed scenario that is too slow for CI
	$(SCENARIOS) -run '^TestGenerated$$' -file '$(abspath test/scenarios/testdata/long/healing.yaml)'

.PHONY: scenarios-short
scenarios-short: build ## run the committed scenarios
	$(SCENARIOS) -run '^Test(Fixed|MutantsApply)$$' -parallel 4

.PHONY: mutants
mutants: build ## verify that scenarios reject deliberately broken builds: [MUTANT=name]
	$(SCENARIOS) -run '^TestMutants(Apply)?$$' -parallel $(PARALLEL) -mutants '$(or $(MUTANT),*)'
