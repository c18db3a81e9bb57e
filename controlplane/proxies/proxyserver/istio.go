package proxyserver

import (
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// withIstioNamed places a client with Istio's sidecar in this cluster, and names it after its service account.
// A proxy takes the first label of any trust domain for a cluster. t may be nil.
func withIstioNamed(client traffic.Party, t *mesh.Trust) traffic.Party {
	domain, path, _ := strings.Cut(client.Principal, "/")
	if t == nil || t.IstioDomain == "" || domain != string(t.IstioDomain) {
		return client
	}
	client.Cluster = t.Self
	if _, account, _ := strings.Cut(path, "/sa/"); mesh.IsObjectName(account + istiotrust.ClientSuffix) {
		client.Workload, client.App = account+istiotrust.ClientSuffix, account+istiotrust.ClientSuffix
	}
	return client
}
