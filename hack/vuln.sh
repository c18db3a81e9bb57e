#!/bin/sh
# Runs govulncheck on the Go modules in the given directories. VULNDB is the URL of a mirror of its database.
# Exits with 3 if the code calls a vulnerable function, and with 1 if a scan could not be completed.
set -eu
govulncheck=$("$(dirname "$0")/release/tool.sh" govulncheck)

# fail MESSAGE HINT
fail() {
	echo "vuln: error: $1" >&2
	echo "vuln: hint: $2" >&2
	exit 1
}

[ $# -gt 0 ] || fail "no module is given" "list directories in VULN_MODULES"

# govulncheck has no timeout, and takes an empty directory for a database from year 1 without vulnerabilities.
about=$(timeout 60 "$govulncheck" ${VULNDB:+-db "$VULNDB"} -version) || true
echo "$about" | grep '^DB updated: [1-9]' ||
	fail "cannot read the vulnerability database${VULNDB:+ at $VULNDB}; nothing was scanned" \
		"check the network and HTTPS_PROXY, or set VULNDB to the URL of a mirror, such as file:///srv/vulndb"

status=0
for module; do
	echo "vuln: scanning $module" >&2
	"$govulncheck" ${VULNDB:+-db "$VULNDB"} -C "$module" ./... || {
		status=$?
		[ "$status" = 3 ] || fail "the scan of $module is incomplete" "fix the error above, and run make vuln again"
	}
done
exit "$status"
