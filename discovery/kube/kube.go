// Package kube is the control plane's registry on Kubernetes: it watches objects, stores state in Secrets and elects the leader.
// The installer is cli/kube, and both connect through package apiserver.
//
//	source.go                what is watched; pods.go, slices.go and objects.go say what it means
//	read.go, readobjects.go  the same, read once from a cluster or from files
//	entries.go               WorkloadEntries as workloads; entryregistry.go writes them, machines.go is how machines connect
//	kinds.go                 which configuration kinds are watched, in which version; discovery.go which are served
//	inforce.go, lastvalid.go which version of an invalid object stays in force
//	state.go, secret.go      files in Secrets
//	lead.go, serve.go        leader election, and how the CLI finds the leader
//	replicas.go              how proxies reach every replica
//	review.go, inject.go     whose a token is, and whom new sidecars trust; admin.go the admin token, team.go a team's
//	registry.go              objects, for commands; status.go what was found in them
//	standing.go, cni.go      checks of the prerequisites that can change after the installation
package kube

import (
	"slices"

	"isthmus.dev/isthmus/config"
)

// groups are the APIs whose objects say something to a mesh, beside Kubernetes' own Services: those that are understood, and others of the same
// authors, so that who has used them is told that they count for nothing here.
var groups = func() []string {
	all := []string{"extensions.istio.io"}
	for _, k := range config.Kinds() {
		if k.Group != "" {
			all = append(all, k.Group)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}()
