#!/bin/sh
# A part of record.sh, which runs it in a new network namespace. Writes DIR/data and DIR/output for a cluster with an enrolled
# machine, an unused enrollment token and an admin credential. Arguments after DIR go to the control plane.
set -eu
dir=$1
shift
work=$(mktemp -d)
address=192.0.2.1
export ISTHMUS_ADMIN="$work/run/admin.sock" ISTHMUS_MACHINE_DIR="$work/machine"
ip link set lo up
ip address add $address dev lo
mkdir -p "$dir/output"
isthmus-controlplane --dir "$dir/data" --run "$work/run" --listen $address:15012 --admin-listen $address:15016 "$@" &
plane=$!
trap 'kill $plane; wait; rm -rf "$work"; find "$dir" -name "*.tmp" -delete' EXIT
until isthmus cluster status >/dev/null 2>&1; do kill -0 $plane; sleep 1; done
isthmus cluster init plant --federation plant.example.com --gateway $address:15443
isthmus machine token create -n shop --service-account web | isthmus machine enroll --token - --name web
isthmus machine token create --role ingress --ttl 1h >/dev/null
isthmus admin credential create operator --out "$work/credential"
isthmus apply -f "$(dirname "$0")/testdata/objects.yaml" -f "$(dirname "$0")/testdata/policies.yaml"
for query in 'machine list' 'machine token list' 'admin credential list' 'trust audit' 'trust status' \
	'get service -A' 'get serviceexport -A' 'get authorizationpolicy -A'; do
	# shellcheck disable=SC2086 # a list of words
	isthmus $query -o json >"$dir/output/$(echo "$query" | tr ' ' _)"
done
