# Real Kubernetes on this machine; see hack/kube/README.md. Included by the Makefile.
# hack/kube and hack/images are Go modules of their own.

.PHONY: kubelab
kubelab:
	@mkdir -p bin
	@go build -C hack/kube -o $(CURDIR)/bin/kubelab ./cmd/kubelab

.PHONY: kube-build
kube-build: kubelab ## build Kubernetes, once
	bin/kubelab build

.PHONY: kube-up
kube-up: kubelab ## three real Kubernetes clusters on this machine (root; a first run builds Kubernetes)
	@bin/kubelab up --clusters 3 --overlap

.PHONY: kube-down
kube-down: kubelab ## take them away without a trace
	@bin/kubelab down

.PHONY: test-kube
test-kube: kube-build build ## the checks of the clusters, and of isthmus in them, on labs of their own (root)
	cd hack/images && go test ./...
	cd hack/kube && KUBELAB=$(CURDIR)/bin/kubelab ISTHMUS=$(CURDIR)/bin/isthmus go test ./... -p 1 -v -count=1 -timeout 4h -skip '^Test(Restrictive.*|Soak)$$'
	@$(MAKE) test-kube-restrictive

.PHONY: test-kube-restrictive
test-kube-restrictive: kube-build build
	cd hack/kube && KUBELAB=$(CURDIR)/bin/kubelab ISTHMUS=$(CURDIR)/bin/isthmus go test ./checks -v -count=1 -timeout 45m -run '^TestRestrictive' -clusters 2 -restrictive

SOAK ?= 1h

.PHONY: soak
soak: kube-build build ## an hour (SOAK) of changing pods, Services, rules and certificates under load, on Kubernetes (root)
	rm -rf .cache/soak
	cd hack/kube && KUBELAB=$(CURDIR)/bin/kubelab ISTHMUS=$(CURDIR)/bin/isthmus KUBELAB_NAME=soak go test -vet=off ./checks -short -v -count=1 -timeout 0 \
		-run '^TestSoak$$' -clusters 2 -nodes 1 -soak $(SOAK) -soak-dir $(CURDIR)/.cache/soak

# The part of test-kube that continuous integration runs: install, join, requests across clusters, ordinary workloads.
.PHONY: test-kube-short
test-kube-short: kube-build build
	cd hack/kube && KUBELAB=$(CURDIR)/bin/kubelab ISTHMUS=$(CURDIR)/bin/isthmus go test -vet=off ./checks -short -v -count=1 -timeout 30m \
		-run '^TestInstall$$/^(captured|any_service|service_after_pods|loaded_on_demand|undeclared_ports|balanced|closed|without_sidecars|unusual|validated|as_from_Istio|strict|checked)$$'

.PHONY: bench-kube
bench-kube: kubelab build ## figures of the clusters: build, start, memory, end, twenty rounds; and of isthmus in one (root)
	cd hack/kube && KUBELAB=$(CURDIR)/bin/kubelab ISTHMUS=$(CURDIR)/bin/isthmus go test ./checks -run '^$$' -bench . -benchtime 1x -v -timeout 90m

.PHONY: test-kube-vm
test-kube-vm: kubelab ## a lab inside a virtual Debian machine with cgroup v2 (root; needs qemu, mmdebstrap)
	@mkdir -p .cache/images
	cd hack/images && go run ./cmd/images make tools -o $(CURDIR)/.cache/images/tools.tar --work $(CURDIR)/.cache/images
	hack/kube/vm/vm.sh bin/kubelab .cache/images
