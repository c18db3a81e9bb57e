#!/bin/sh
# Runs every fuzz target of the packages given as arguments, all by default: 20,000 inputs each, or $FUZZ_INPUTS. It fails
# when a target fails, when one ran fewer than 10,000 inputs, and when there is none. An input that fails is left in the
# testdata/fuzz of its package, where the unit tests run it from then on. Inputs that reach new code stay in .cache/fuzz, and the
# next run continues from them.
set -eu
cd "${FUZZ_ROOT:-$(dirname "$0")/..}"
corpus=$PWD/.cache/fuzz
inputs=${FUZZ_INPUTS:-20000}
least=10000
[ $# -gt 0 ] || set -- ./...

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# fuzz TARGET runs one. By default Go minimizes each new input for up to a minute, and counts those runs as inputs.
fuzz() {
	(cd "$folder" && timeout 900 "$work/test" -test.run '^$' -test.fuzz "^$1\$" -test.fuzztime "$((inputs + kept))x" \
		-test.fuzzminimizetime 10x -test.fuzzcachedir "$corpus/$package" -test.parallel 2) >"$work/log" 2>&1 </dev/null
}

# hung TARGET tells whether it failed only because an input had no answer in 10 s, as on a machine that has other things to do: by itself it
# passes then, and is taken away.
hung() {
	input=$(sed -n 's/^ *Failing input written to //p' "$work/log")
	grep -q 'fuzzing process hung' "$work/log" &&
		(cd "$folder" && timeout 60 "$work/test" -test.run "^$1\$" && rm -f "${input:-none}") >>"$work/log" 2>&1 </dev/null
}

module=$(go list -m)
go list -tags integration -f '{{.Dir}} {{.ImportPath}}' "$@" >"$work/packages"
count=0
while read -r folder package; do
	targets=$(cat "$folder"/*_test.go 2>/dev/null | sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p' | sort)
	[ -n "$targets" ] || continue
	# Only what is ours is instrumented: go test -fuzz would compile all modules and the standard library anew.
	go test -c -tags integration -gcflags="$module/...=-d=libfuzzer" -o "$work/test" "$package"
	for target in $targets; do
		# Go replays the corpus first, and counts those runs as inputs.
		kept=$(find "$corpus/$package/$target" -type f 2>/dev/null | wc -l)
		if ! fuzz "$target" && ! { hung "$target" && fuzz "$target"; }; then
			cat "$work/log" >&2
			echo "fuzz: error: $package $target failed" >&2
			echo "fuzz: hint: go test -tags integration -run $target $package reruns the failing input" >&2
			exit 1
		fi
		ran=$(sed -n 's/.*execs: \([0-9]*\).*/\1/p' "$work/log" | tail -n 1)
		ran=$((${ran:-0} - kept))
		echo "fuzz: $package $target: $ran inputs, after $kept from the corpus"
		if [ "${ran:-0}" -lt "$least" ]; then
			cat "$work/log" >&2
			echo "fuzz: error: $package $target ran ${ran:-0} inputs, expected at least $least" >&2
			exit 1
		fi
		count=$((count + 1))
	done
done <"$work/packages"
if [ "$count" = 0 ]; then
	echo "fuzz: error: no fuzz target was found in $*" >&2
	exit 1
fi
echo "fuzz: $count targets"
