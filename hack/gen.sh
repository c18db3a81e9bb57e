#!/bin/sh
# Regenerates the Go code of every .proto file and the dashboard's TypeScript types, and copies the definitions of APIs that
# install puts into a cluster from the modules that the product is built with. No plugin runs remotely; the network is used only
# to build the tools the first time (Go module proxy).
#
#   hack/gen.sh            write the files
#   hack/gen.sh --verify   write nothing; exit 1 and print the difference when the committed files are stale
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root"
"$root/hack/tools.sh" buf protoc-gen-go protoc-gen-go-grpc tstypes

crds=deploy/chart/charts/crds/files
types=dashboard/web/src/view.gen.ts

# generated OUT lists the generated files below folder OUT, one a line.
generated() {
	(cd "$1" && find api demo/shop "$crds" \( -name '*.pb.go' -o -name '*.yaml' ! -path 'api/*' ! -path "$crds/isthmus.yaml" \) 2>/dev/null | LC_ALL=C sort)
}

# definitions OUT copies those of other modules. TestReferenceCRDs in config generates isthmus.yaml.
definitions() {
	mkdir -p "$1/$crds"
	cat "$(go list -m -f '{{.Dir}}' istio.io/api)/kubernetes/customresourcedefinitions.gen.yaml" > "$1/$crds/istio.yaml"
	for file in "$(go list -m -f '{{.Dir}}' sigs.k8s.io/mcs-api)"/config/crd/*.yaml; do
		printf -- '---\n'
		cat "$file"
	done > "$1/$crds/mcs.yaml"
	gateway=$(go list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)
	for file in "$gateway"/config/crd/standard/*.yaml; do
		case $file in *_vap_*) continue ;; esac # a policy about who may change them later, which is not ours to make
		printf -- '---\n'
		cat "$file"
	done > "$1/$crds/gatewayAPI.yaml"
}

case ${1-} in
'')
	stage=$(mktemp -d "$root/.tools/gen.XXXXXX")
	;;
--verify)
	stage=$(mktemp -d)
	;;
*)
	echo "gen: error: unknown argument $1 (only --verify is known)" >&2
	exit 64
	;;
esac
trap 'rm -rf "$stage"' EXIT INT TERM

# protoc's Go plugins write what they are given; a stale file of a removed .proto would survive, so everything is
# generated into an empty folder first and compared or moved as a whole.
.tools/buf lint
.tools/buf generate --output "$stage"
definitions "$stage"

# typescript prints the types of the dashboard's JSON. It reads the Go code in the tree.
typescript() { .tools/tstypes ./dashboard/view ./api/adminjson; }

if [ "${1-}" = --verify ]; then
	status=0
	typescript | diff -u "$types" - >&2 || status=1
	for file in $( (generated "$root"; generated "$stage") | LC_ALL=C sort -u); do
		[ -f "$stage/$file" ] || { echo "gen: $file no longer has a .proto source" >&2; status=1; continue; }
		diff -u "$root/$file" "$stage/$file" >&2 || status=1
	done
	[ $status -eq 0 ] || echo "gen: hint: run 'make gen' and commit the result" >&2
	exit $status
fi
for file in $(generated "$root"); do
	[ -f "$stage/$file" ] || rm -v "$file" >&2
done
for file in $(generated "$stage"); do
	cmp -s "$stage/$file" "$file" && continue
	mkdir -p "$(dirname "$file")"
	mv -f "$stage/$file" "$file"
	echo "gen: wrote $file" >&2
done
typescript >"$stage/types.ts"
if ! cmp -s "$stage/types.ts" "$types"; then
	mv -f "$stage/types.ts" "$types"
	echo "gen: wrote $types" >&2
fi
