# Functions for the hidden blocks of a page. Patterns are extended regular expressions, matched line by line.
# $output names the file with the standard output and error of the preceding visible block.
# MANUAL_PATIENCE is the number of seconds after which a retry gives up.
# With MANUAL_SAMPLES=strict, sample output that differs fails the page. Otherwise it is only reported.

# expect PATTERN...: the output of the preceding visible block matches every pattern.
expect() {
  local pattern
  for pattern; do
    grep -Eq -- "$pattern" "$output" || { echo "no line of the output matches: $pattern"; return 1; }
  done
}

# expect_not PATTERN...: it matches none of them.
expect_not() {
  local pattern
  for pattern; do
    if grep -E -- "$pattern" "$output"; then
      echo "the output must not match: $pattern"
      return 1
    fi
  done
}

# eventually COMMAND ARGUMENT..., or eventually 'SHELL LINE': repeats it until it succeeds.
# A pipeline has the status of its last command, so that `failing-command | grep text` and `grep -q` work.
eventually() {
  local deadline=$((SECONDS + ${MANUAL_PATIENCE:-120}))
  until (set +o pipefail; if (($# == 1)); then eval "$1"; else "$@"; fi) >"$manual_dir/attempt" 2>&1; do
    if ((SECONDS >= deadline)); then
      cat "$manual_dir/attempt"
      echo "still failing at the deadline: $*"
      return 1
    fi
    sleep 0.5
  done
}

# exits STATUS: the next visible block must fail with this status. It runs in a subshell.
exits() { manual_status=$1; }

# retry_until [PATTERN...]: the next visible block is repeated until it succeeds (or fails as `exits` demands) and its
# output matches every pattern. It runs in a subshell.
retry_until() { manual_retry=1 manual_patterns=("$@"); }

# run_block 'PAGE: TEXT' [SED-SCRIPT]: runs the bash block of a page below $MANUAL_DOCS that contains TEXT, as if it were a
# visible block here. A final $ in TEXT is the end of a line. The script replaces its placeholders.
run_block() {
  local commands
  commands=$(manual_find "$@")
  eval "manual_block() { $commands"$'\n}'
  echo "--- $1"
  manual_run "${BASH_LINENO[0]}"
}

# serve_block 'PAGE: TEXT' PATTERN [SED-SCRIPT]: the same for a block that never exits. It is stopped once it prints PATTERN.
serve_block() {
  local commands status=0
  commands=$(manual_find "$1" "${3-}")
  echo "--- $1"
  output=$(mktemp -p "$manual_dir")
  bash -e -o pipefail -c "$commands" >"$output" 2>&1 </dev/null &
  eventually "expect ${2@Q} || ! kill -0 $!" && expect "$2" || status=1
  kill -- -$! || status=1
  wait $! || true
  cat "$output"
  return $status
}

manual_find() {
  awk -v text="${1#*: }" '
    BEGIN { sub(/[$]$/, "\n", text) }
    /^ *```/ { if (inside && index(block, text)) { printf "%s", block; found++ }; inside = /```bash/; block = ""; next }
    { block = block $0 "\n" }
    END { if (found != 1) { print found + 0, "blocks contain", text >"/dev/stderr"; exit 1 } }' "$MANUAL_DOCS/${1%%: *}" | sed "${2-}"
}

manual_dir=$(mktemp -d)

manual_begin() {
  set -eEm -o pipefail
  trap 'manual_failed "$LINENO"' ERR
  output=/dev/null manual_status=0 manual_retry=0 manual_patterns=()
}

# manual_failed records the line of the page at which a command failed: the line in the visible block if one runs,
# otherwise the outermost one.
manual_failed() {
  local line=$1 i
  for ((i = 1; i < ${#FUNCNAME[@]}; i++)); do
    [[ ${FUNCNAME[i]} == manual_block || ${FUNCNAME[i]} == main ]] && break
    line=${BASH_LINENO[i]}
  done
  echo "$manual_page:$line: failed" >"$manual_dir/failure"
}

# manual_run LINE runs the visible block that starts at LINE.
manual_run() {
  echo "--- $manual_page:$1 (${SECONDS}s)"
  output=$manual_dir/$1
  ln -sf "$output" "$manual_dir/running"
  if ((manual_status == 0 && manual_retry == 0)); then
    manual_block >"$output" 2>&1
  else
    manual_attempts
  fi
  rm -f "$manual_dir/running" "$manual_dir/failure"
  cat "$output"
  manual_status=0 manual_retry=0 manual_patterns=()
}

# manual_sample PATTERN LINE compares a line of sample output with the output of the preceding visible block.
manual_sample() {
  grep -Eq -- "$1" "$output" && return
  echo "$manual_page:${BASH_LINENO[0]}: the output lacks this sample line: $2"
  [[ ${MANUAL_SAMPLES-} != strict ]]
}

manual_attempts() {
  local status deadline=$((SECONDS + manual_retry * ${MANUAL_PATIENCE:-120}))
  while :; do
    # Not in a condition, where bash would ignore -e inside the block.
    set +e
    (set -e; manual_block) >"$output" 2>&1
    status=$?
    set -e
    if ((status == manual_status)) && expect "${manual_patterns[@]}" >/dev/null; then
      return
    fi
    if ((SECONDS >= deadline)); then
      echo "exit status $status, want $manual_status" >>"$output"
      expect "${manual_patterns[@]}" >"$manual_dir/attempt" || cat "$manual_dir/attempt" >>"$output"
      return 1
    fi
    sleep 0.5
  done
}

manual_end() {
  if (($1 != 0)); then
    cat "$manual_dir/running" 2>/dev/null
    cat "$manual_dir/failure" 2>/dev/null || echo "$manual_page: exit status $1"
  fi
  rm -rf "$manual_dir"
  exit "$1"
}
