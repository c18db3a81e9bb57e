# Real Kubernetes on this machine; see hack/kube/README.md. Included by the Makefile.
# hack/kube and hack/images are Go modules of their own.

.PHONY: kubelab
kubelab:
	@mkdir -p bin
	@go build -C hack/kube -o $(CURDIR)/bin/kubelab ./cmd/kubelab

# Build Kubernetes, once.
.PHONY: kube-build
kube-build: kubelab
	bin/kubelab build

# Three real Kubernetes clusters on this machine (root; a first run builds Kubernetes).
.PHONY: kube-up
kube-up: kubelab
	@bin/kubelab up --clusters 3 --overlap

# Take them away without a trace.
.PHONY: kube-down
kube-down: kubelab
	@bin/kubelab down

IN_LAB = cd hack/kube && KUBELAB=$(CURDIR)/bin/kubelab ISTHMUS=$(CURDIR)/bin/isthmus
KUBE_TEST = $(IN_LAB) go test ./checks -vet=off -v -count=1 -timeout 90m
# For recipes that name their tests.
KUBE_CHECKS = $(KUBE_TEST) -tags $(TIERS)

# The stages of each line need the same lab, and uninstall what they install. test-all gives them one lab.
THREE_CLUSTERS := test-kube-install test-kube-guides test-kube-mesh test-kube-faults
TWO_CLUSTERS := test-kube-upgrade test-kube-gateways
TWO_SMALL_CLUSTERS := test-kube-database test-kube-teams test-kube-incidents conformance-mcs
$(THREE_CLUSTERS): SAME_LAB = $(THREE_CLUSTERS)
$(TWO_CLUSTERS): SAME_LAB = $(TWO_CLUSTERS)
$(TWO_CLUSTERS): SHAPE = -clusters 2
$(TWO_SMALL_CLUSTERS): SAME_LAB = $(TWO_SMALL_CLUSTERS)
$(TWO_SMALL_CLUSTERS): SHAPE = -clusters 2 -nodes 1

# hack/testall sets PASSED_STAGE and NEXT_STAGE. Without them, the tests start and remove a lab themselves.
INHERITS_LAB = $(filter $(SAME_LAB),$(PASSED_STAGE))
LEAVES_LAB = $(filter $(SAME_LAB),$(NEXT_STAGE))
LAB_DOWN = $(CURDIR)/bin/kubelab down --name "$${KUBELAB_NAME:-checks}"
# $(call lab-checks,FLAGS) runs the tests that those flags select. A lab that an interrupted run has left, or in which a test has failed, is not reused.
lab-checks = $(if $(INHERITS_LAB)$(LEAVES_LAB),$(call kept-lab-checks,$(1)),$(KUBE_TEST) $(SHAPE) $(1))
define kept-lab-checks
$(if $(INHERITS_LAB),,$(LAB_DOWN))
export KUBELAB_KEEP=1 && $(KUBE_TEST) $(SHAPE) $(1) || { $(LAB_DOWN); exit 1; }
$(if $(LEAVES_LAB),,$(LAB_DOWN))
endef

# test-kube takes hours. Each of its parts is a stage that test-all can repeat.
KUBE_STAGES := test-kube-lab $(THREE_CLUSTERS) $(TWO_CLUSTERS) test-kube-registry test-kube-kind test-kube-fleet test-kube-restrictive \
	test-kube-ipv6 $(TWO_SMALL_CLUSTERS) conformance-gateway-api conformance-istio
# The tests whose build tag names the part. Any other test has the tag "named", and a recipe below.
TAGGED_CHECKS = $(call lab-checks,-tags $(@:test-kube-%=%))

# The checks of the clusters, and of isthmus in them, on labs of their own (root).
.PHONY: test-kube $(KUBE_STAGES)
test-kube: $(KUBE_STAGES)

$(KUBE_STAGES): kube-build build

# It kills nodes and inspects what a lab leaves on the machine, so it shares none.
test-kube-lab:
	cd hack/images && go test ./...
	cd hack/kube && go test -count=1 $$(go list ./... | grep -v '/checks$$')
	$(TAGGED_CHECKS)

$(THREE_CLUSTERS) $(TWO_CLUSTERS):
	$(TAGGED_CHECKS)

# Each test has its own lab, because it leaves the chart's CRDs behind.
test-kube-fleet:
	$(KUBE_CHECKS) -short -run '^TestFleetFromGit$$' -nodes 1
	$(KUBE_CHECKS) -short -run '^TestStagedUpgrade$$' -clusters 2 -nodes 1

# These start from a clone of the last commit, and from nodes without images.
test-kube-registry:
	$(KUBE_CHECKS) -run '^TestRegistry$$' -load-images=false -clusters 2 -nodes 1

test-kube-kind:
	$(KUBE_CHECKS) -run '^TestKindTrial$$' -load-images=false -overlap=false -clusters 2 -nodes 1

test-kube-database:
	$(call lab-checks,-tags $(TIERS) -run '^TestDatabaseAcrossClusters$$')

test-kube-teams:
	$(call lab-checks,-tags $(TIERS) -run '^TestTeams$$')

test-kube-incidents:
	$(call lab-checks,-tags $(TIERS) -run '^Test(DashboardWithPrometheus|Incidents)$$')

test-kube-restrictive:
	$(KUBE_CHECKS) -run '^TestRestrictive' -clusters 2 -restrictive

# The lab's own networks first, so that a fault in them is not taken for one of Isthmus. The connection table, which comes last, is
# in the product's module, and uses a lab that these tests leave running.
test-kube-ipv6:
	$(KUBE_CHECKS) -run '^TestFamilies$$' -clusters 5 -nodes 1 -load-images=false -families ipv4,ipv6,ipv6-egress,dual,dual-ipv6
	$(KUBE_CHECKS) -run '^TestIPv6$$' -clusters 2 -nodes 1 -families ipv4,ipv6
	$(KUBE_CHECKS) -run '^TestDualStack$$' -clusters 1 -nodes 1 -families dual
	$(KUBE_CHECKS) -run '^TestMCSConformance$$' -short -clusters 2 -nodes 1 -families ipv6
	$(LAB_DOWN)
	export KUBELAB_KEEP=1 && $(KUBE_CHECKS) -run '^TestFamilies$$' -short -clusters 2 -nodes 1 -families ipv6 || { $(LAB_DOWN); exit 1; }
	$(TEST_E2E) -tags kube || { $(LAB_DOWN); exit 1; }
	$(LAB_DOWN)

conformance-mcs:
	$(call lab-checks,-tags $(TIERS) -run '^TestMCSConformance$$')

conformance-gateway-api:
	$(KUBE_CHECKS) -run '^TestGatewayAPIConformance$$' -clusters 1

conformance-istio:
	$(KUBE_CHECKS) -short -run '^TestIstioConformance$$' -clusters 1 -nodes 1

ISTIO_FILES := bin/pilot-discovery bin/pilot-agent envoy_bootstrap_tmpl.json charts/base charts/istiod charts/gateway tools/certs
COMBINATIONS ?= 5m
ISTIO_CHECKS = export ISTIO=$(abspath $(ISTIO)) && $(KUBE_CHECKS) -short -nodes 1

.PHONY: test-istio istio-files
istio-files:
	@for file in $(ISTIO_FILES); do [ -n "$(ISTIO)" ] && [ -e "$(ISTIO)/$$file" ] || { \
		echo "test-istio: error: ISTIO=$(ISTIO) is not a directory with $$file" >&2; \
		echo "test-istio: hint: set ISTIO to a directory with Istio's $(ISTIO_FILES); see hack/kube/README.md" >&2; exit 1; }; done

# Compare with the real Istio in the directory ISTIO, and move from it (root).
test-istio: istio-files kube-build build
	$(ISTIO_CHECKS) -clusters 2 -run '^TestRealIstioComparison$$' -combinations $(COMBINATIONS)
	$(ISTIO_CHECKS) -clusters 2 -run '^TestRealIstioHalfMoved$$'
	$(ISTIO_CHECKS) -clusters 1 -run '^TestRealIstio(Values|Move)$$'
	$(ISTIO_CHECKS) -clusters 1 -run '^TestRealIstioMoveBack$$'
	$(ISTIO_CHECKS) -clusters 2 -run '^TestRealIstioPrimaries$$' -skip '/west'
	$(ISTIO_CHECKS) -clusters 2 -run '^TestRealIstioPrimaries$$' -skip '/east' -overlap=false

SOAK ?= 1h

# An hour (SOAK) of changing pods, Services, rules and certificates under load, on Kubernetes (root).
.PHONY: soak
soak: kube-build build
	rm -rf .cache/soak
	$(IN_LAB) KUBELAB_NAME=soak go test -vet=off ./checks -tags $(TIERS) -short -v -count=1 -timeout 0 \
		-run '^TestSoak$$' -clusters 2 -nodes 1 -soak $(SOAK) -soak-dir $(CURDIR)/.cache/soak

# The part of test-kube that continuous integration runs: install, join, requests across clusters, ordinary workloads.
.PHONY: test-kube-short
test-kube-short: kube-build build
	$(IN_LAB) go test -vet=off ./checks -tags $(TIERS) -short -v -count=1 -timeout 30m -nodes 1 \
		-run '^TestInstall$$/^(captured|any_service|service_after_pods|loaded_on_demand|undeclared_ports|balanced|closed|without_sidecars|unusual|validated|as_from_Istio|denied_by_address|strict|copied_key|checked)$$'

# Figures of the clusters: build, start, memory, end, twenty rounds; and of isthmus in one (root).
.PHONY: bench-kube
bench-kube: kubelab build
	$(IN_LAB) go test ./checks -tags $(TIERS) -run '^$$' -bench . -benchtime 1x -v -timeout 90m

# A lab inside a virtual Debian machine with cgroup v2 (root; needs qemu, mmdebstrap).
.PHONY: test-kube-vm
test-kube-vm: kubelab
	@mkdir -p .cache/images
	cd hack/images && go run ./cmd/images make tools -o $(CURDIR)/.cache/images/tools.tar --work $(CURDIR)/.cache/images
	hack/kube/vm/vm.sh bin/kubelab .cache/images
