#!/bin/sh
# A part of record.sh, which runs it in a new network namespace. Records the cluster of record-machines.sh as a replica, and
# writes the keys of its etcd to DIR/etcd.json. It needs etcd and etcdctl.
set -eu
dir=$1
work=$(mktemp -d)
url=https://127.0.0.1:2379 cert=$work/etcd.crt key=$work/etcd.key
ip link set lo up
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=etcd -addext subjectAltName=IP:127.0.0.1 \
	-keyout "$key" -out "$cert" 2>/dev/null
etcd --data-dir "$work/etcd" --listen-client-urls $url --advertise-client-urls $url --listen-peer-urls http://127.0.0.1:2380 \
	--cert-file "$cert" --key-file "$key" --trusted-ca-file "$cert" --client-cert-auth &
server=$!
trap 'kill $server; wait; rm -rf "$work"' EXIT
ctl() { etcdctl --endpoints $url --cacert "$cert" --cert "$cert" --key "$key" "$@"; }
until ctl endpoint health; do kill -0 $server; sleep 1; done
"$(dirname "$0")/record-machines.sh" "$dir" --replica-listen 192.0.2.1:15011 --federation-listen 192.0.2.1:15013 \
	--etcd-endpoints $url --etcd-cert "$cert" --etcd-key "$key" --etcd-ca "$cert"
# Keys with a lease expire with their replica.
ctl get --prefix /isthmus/ -w json | jq -e '[.kvs[] | select(.lease | not)] | sort_by(.create_revision) | map({key, value})' >"$dir/etcd.json"
# A resourceVersion is an etcd revision, which the keys do not keep in another etcd.
for file in "$dir"/output/get_*; do
	jq -c 'del(.items[].metadata.resourceVersion)' "$file" >"$work/output"
	mv "$work/output" "$file"
done
