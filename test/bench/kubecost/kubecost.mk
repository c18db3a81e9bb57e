# test/bench/README.md describes the rows.
KUBE_BIN ?= $(shell $(MAKE) -s kubelab && bin/kubelab build)

# CPU and memory on a real API server (root): [ISTIO=DIR] [OLD='commit or directory ...'] [ROWS=regexp] [FLAGS=...]
.PHONY: bench-cost
bench-cost: build
	go test -C test/bench/kubecost -vet=off -exec 'unshare --net --mount --pid --fork --mount-proc --kill-child' \
		-run '^$$' -bench . -benchtime 1x -timeout 0 -kube '$(KUBE_BIN)' -istio '$(abspath $(ISTIO))' -rows '$(value ROWS)' $(FLAGS) \
		-old '$(foreach old,$(OLD),$(or $(realpath $(old)),$(shell GOTOOLCHAIN=$(GOTOOLCHAIN) hack/compat/build.sh $$(git rev-parse --short=8 $(old))),$(error cannot build OLD=$(old))))'
