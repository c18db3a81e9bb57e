# Earlier commits as a control for the data path. compare_test.go describes the rows and the columns.
# Run faults and bursts on earlier commits and on this build: OLD='commit ...' [ROWS=regexp]
.PHONY: compare
compare: build
	@test -n '$(OLD)' || { echo 'compare: error: OLD is not set' >&2; echo 'compare: hint: run make compare OLD=COMMIT' >&2; exit 1; }
	go test -C test/bench/compare -vet=off -run '^$$' -bench . -benchtime 1x -timeout 0 -old '$(OLD)' -rows '$(value ROWS)'
