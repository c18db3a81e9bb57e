# What grows faster than its input, or with things that it does not use (root): [BIN=DIR] [ROWS=regexp]
.PHONY: bench-growth
bench-growth: $(if $(BIN),envoy,build)
	go test -C test/bench/growth -vet=off -exec 'unshare --net --mount --pid --fork --mount-proc --kill-child' \
		-run '^$$' -bench . -benchtime 1x -timeout 0 -bin '$(abspath $(or $(BIN),bin))' -rows '$(value ROWS)'
