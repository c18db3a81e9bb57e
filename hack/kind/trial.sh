#!/bin/sh
# The steps of make kind that work with any two clusters. Each can be repeated.
#
#   build    writes the CLI, and the images to .cache/kind
#   deploy   installs and joins the contexts east and west, whose nodes have those images, and starts the shop and the dashboard
#   stop     stops the dashboard
set -eu
cd "$(dirname "$0")/../.."
state=$PWD/.cache/kind
registry=localhost/isthmus
export KUBECONFIG="$state/kubeconfig" PATH="$PWD/bin:$PATH"
unset ISTHMUS_CLUSTER ISTHMUS_ADMIN ISTHMUS_CREDENTIAL

build() {
	echo '==> Building the CLI and the images; the first time takes several minutes'
	mkdir -p "$state"
	# Pods are replaced only if their tag changes, so it covers uncommitted edits.
	tag=$(hack/version.sh)-$(git diff HEAD 2>/dev/null | cksum | cut -d' ' -f1)
	images='controlplane proxy echo shop'
	make --silent cli images REGISTRY=$registry TAG="$tag" IMAGES="$images" >/dev/null
	for name in $images; do
		mv ".cache/images/$name.tar" "$state/"
	done
	echo "$tag" >"$state/tag"
}

# install CLUSTER FLAG...
install() {
	echo "==> Installing Isthmus in $1"
	isthmus install --timeout 10m -f hack/kind/values.yaml --set "image.registry=$registry,image.tag=$tag" --context "$@"
	kubectl --context "$1" apply -f examples/app/namespace.yaml >/dev/null
}

# apply CLUSTER FILE
apply() {
	sed "s|registry.example.com/isthmus/\(.*\):1\$|$registry/\1:$tag|" "examples/shop/$2" | kubectl --context "$1" apply -f - >/dev/null
}

# await WHAT COMMAND... repeats the command for about three minutes.
await() {
	what=$1 deadline=$(($(date +%s) + 180))
	shift
	until "$@" 2>"$state/errors"; do
		if [ "$(date +%s)" -gt $deadline ]; then
			tail -n 3 "$state/errors" >&2
			echo "kind: error: timed out waiting for $what" >&2
			echo "kind: hint: run bin/isthmus --kubeconfig '$KUBECONFIG' --context east check" >&2
			exit 1
		fi
		sleep 1
	done
}

# call SERVICE prints the command that sends ten requests from east.
call() { echo "kubectl --context east -n shop exec deploy/caller -- /echo load --rps 10 --for 1s http://$1.shop.svc.clusterset.local:8080/"; }

# served SERVICE CLUSTER
served() { eval "$(call "$1")" | grep "\"$2\":10"; }

stop() {
	pid=$(cat "$state/dashboard.pid" 2>/dev/null) || return 0
	case $(ps -ww -o args= -p "$pid") in
	*"$KUBECONFIG"*dashboard) kill "$pid" ;; # after a reboot, another process may have that ID
	esac
}

deploy() {
	tag=$(cat "$state/tag")
	install east --cluster east --federation mesh.example.com --recovery-file "$state/recovery.age"
	install west
	echo '==> Joining west to the federation'
	if ! isthmus --context west cluster list -o name 2>/dev/null | grep -q east; then
		isthmus --context east cluster token create west --namespaces shop | isthmus --context west cluster join --token -
	fi

	echo '==> Deploying the shop'
	for cluster in west east; do
		apply $cluster $cluster.yaml
		kubectl --context $cluster -n shop rollout status deployment --timeout 10m
	done
	apply east caller.yaml
	kubectl --context east -n shop rollout status deployment/caller --timeout 10m

	printf '==> Calling ratings in west, from east\n%s\n' "$(call ratings)"
	await 'ratings to respond' served ratings west
	await 'reviews to respond' served reviews east >/dev/null

	stop
	: >"$state/dashboard.url"
	nohup isthmus --kubeconfig "$KUBECONFIG" --context east dashboard </dev/null >"$state/dashboard.url" 2>"$state/dashboard.log" &
	echo $! >"$state/dashboard.pid"
	await "the dashboard, whose log is $state/dashboard.log" test -s "$state/dashboard.url"
	cat <<END

Isthmus runs in east and west. To use them in this shell:

  export KUBECONFIG="$KUBECONFIG" PATH="$PWD/bin:\$PATH"

Try a failover. reviews runs in both clusters, so west takes over when you stop it in east:

  $(call reviews)
  kubectl --context east -n shop scale deployment/reviews --replicas 0
  kubectl --context east -n shop wait pod -l app=reviews --for delete --timeout 2m
  $(call reviews)

Dashboard: $(head -n 1 "$state/dashboard.url")
This URL works once, within 10 minutes. For another, run: isthmus --context east dashboard

To remove everything, run: make kind-down
END
}

case ${1-} in
build | deploy | stop) "$1" ;;
*) echo 'usage: trial.sh build|deploy|stop' >&2 && exit 64 ;;
esac
