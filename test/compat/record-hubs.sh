#!/bin/sh
# A part of record.sh. Writes DIR/CLUSTER/data and DIR/CLUSTER/output for a federation in which north is behind the hubs east and west.
# An unused join token holds the other one of east's two ports.
set -eu
dir=$1
bin=$(dirname "$(command -v isthmus)")
work=$(mktemp -d)
export ISTHMUS_DEMO_DIR="$work/demo"
trap 'isthmus demo down; rm -rf "$work"' EXIT
# The demo runs the programs that are next to its CLI.
cp "$bin/isthmus" "$bin/isthmus-proxy" "$work"
printf '#!/bin/sh\nexec "%s/isthmus-controlplane" "$@" --hub-ports 15500-15501\n' "$bin" >"$work/isthmus-controlplane"
chmod +x "$work/isthmus-controlplane"
"$work/isthmus" demo up --detach --no-app --clusters 3

until isthmus --cluster north cluster set-gateway --via east,west; do sleep 1; done # the members may still be connecting
isthmus --cluster east cluster token create south --namespaces shop --via east --ttl 1h >/dev/null
isthmus --cluster north apply -f "$(dirname "$0")/testdata/objects.yaml"
for cluster in east west north; do
	until isthmus --cluster $cluster cluster list | grep -q 'via east,west'; do sleep 1; done
	until isthmus --cluster $cluster service list -n shop | grep -q reviews; do sleep 1; done
done
sleep 10 # imported catalogues and the audit log reach the disk in the background

for cluster in east west north; do
	mkdir -p "$dir/$cluster/output" "$dir/$cluster/data"
	for query in 'cluster status' 'cluster list' 'service list' 'trust status' 'trust audit'; do
		# shellcheck disable=SC2086 # a list of words
		isthmus --cluster $cluster $query -o json | jq -ce 'del(.metrics)' >"$dir/$cluster/output/$(echo "$query" | tr ' ' _)"
	done
done
isthmus --cluster east cluster token list -o json >"$dir/east/output/cluster_token_list"
for cluster in east west north; do
	isthmus demo fault kill $cluster/controlplane
	tar -C "$ISTHMUS_DEMO_DIR/$cluster" --exclude ./log --exclude ./gateway --exclude ./ingress --exclude ./workload --exclude ./proxy \
		--exclude '*.tmp' -c . | tar -C "$dir/$cluster/data" -x
done
