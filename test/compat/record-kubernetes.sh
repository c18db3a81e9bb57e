#!/bin/sh
# Writes testdata/RELEASE-kubernetes.tar.gz: the state Secrets that a release's control planes wrote in a federation of two
# Kubernetes clusters, and what that release's CLI printed about them. It needs root. The keys in it protect nothing else.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
release=$1
bin=$("$root/hack/compat/build.sh" "$release")
make -C "$root" kube-build envoy
work=$(mktemp -d)
lab() { command=$1 && shift && "$root/bin/kubelab" "$command" --name record "$@"; }
trap 'lab down; rm -rf "$work"' EXIT

"$root/hack/compat/images.sh" "$release" 1 "$work"
lab up --clusters 2
for image in controlplane proxy; do
	lab load-image c1 "$work/$image.tar"
	lab load-image c2 "$work/$image.tar"
done

cd "$work"
east() { "$bin/isthmus" --kubeconfig "$(lab kubeconfig c1)" "$@"; }
west() { "$bin/isthmus" --kubeconfig "$(lab kubeconfig c2)" "$@"; }
east install --set image.registry=isthmus.local,image.tag=1 --cluster east --federation mesh.example.com
west install --set image.registry=isthmus.local,image.tag=1
east cluster token create west --namespaces shop | west cluster join --token -
east cluster token create north --namespaces shop --ttl 1h >/dev/null
east trust rotate --soak 1s
lab kubectl c2 -- create namespace shop
lab kubectl c2 -- -n shop create service clusterip reviews --tcp 80
west service export reviews -n shop
until east service list -n shop | grep -q reviews; do sleep 1; done
sleep 70 # imported catalogues reach their Secrets in the background

record() {
	mkdir -p "fixture/$1/output"
	cluster=$1
	lab kubectl "$2" -- -n isthmus-system get secrets -l isthmus.dev/state -o json | jq '.kind = "SecretList"' >"fixture/$1/secrets.json"
	shift 2
	for query in 'cluster status' 'cluster list' 'trust status' 'trust audit' "$@"; do
		# shellcheck disable=SC2086 # a list of words
		$cluster $query -o json | jq -c 'del(.metrics)' >"fixture/$cluster/output/$(echo "$query" | tr ' ' _)"
	done
}
record east c1 'cluster token list' 'service list -n shop'
record west c2
date -u +%FT%TZ >fixture/time
tar -C fixture --owner 0 --group 0 --sort name -c . | gzip -9 >"$root/test/compat/testdata/$release-kubernetes.tar.gz"
