package build

import (
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
)

// SinceRestore returns what a running proxy may take of its whole configuration before a restore is confirmed. The proxy knows more
// than the backup, so it gets only what has happened in this cluster since restored, the first snapshot.
func (p Plan) SinceRestore(restored *world.Snapshot, id mesh.ProxyID, features feature.Set, whole xds.State) xds.State {
	var endpoints []resource
	for r := range whole.All(xds.EndpointType) {
		if _, _, host, ok := translate.ClusterParts(r.Name); ok && p.hasNewEndpoints(restored, host) {
			endpoints = append(endpoints, r)
		}
	}
	var serverSide xds.State
	if id.Kind == mesh.Sidecar && p.hasNewPolicy(restored, id.Workload()) {
		own := p.inputs(id.Workload(), Own{features: features})
		// The proxy's trust bundle, which it keeps, decides about the members that are not confirmed.
		trust := *own.trust
		trust.Refused = slices.DeleteFunc(slices.Clone(trust.Refused), func(c mesh.ClusterName) bool {
			return slices.Contains(trust.Unconfirmed, c)
		})
		own.trust, own.delivery = &trust, p.deliveryOf(&own)
		own.serverSide(Own{})
		serverSide = own.state
	}
	return serverSide.Apply(xds.EndpointType, endpoints, nil).Partial()
}

// hasNewEndpoints reports whether a host has only local endpoints, and a ready one that does not come from the backup.
func (p Plan) hasNewEndpoints(restored *world.Snapshot, host mesh.Host) bool {
	name, clusterSet := mesh.ServiceOf(host)
	backends := p.seen.Backends.At(name)
	if clusterSet || backends == nil || p.seen.AsksForGlobal(name) {
		return false
	}
	return slices.ContainsFunc(backends.Instances, func(w *mesh.Workload) bool {
		was := restored.Workloads.At(w.Name)
		return w.Ready && (was == nil || was.Address != w.Address || p.seen.OnKubernetes())
	})
}

// hasNewPolicy reports whether a user has changed a workload's policies. Its guard alone also changes when keys are fetched.
func (p Plan) hasNewPolicy(restored *world.Snapshot, name mesh.WorkloadName) bool {
	w := p.seen.Workloads.At(name)
	if w == nil || Guard(restored, w).Same(Guard(p.seen, w)) {
		return false
	}
	kinds := []string{config.KindAuthorizationPolicy, config.KindPeerAuthentication, config.KindRequestAuthentication}
	for object := range immutable.Diff(restored.Objects, p.seen.Objects) {
		if slices.Contains(kinds, object.Kind) && (object.Namespace == name.Namespace || p.seen.IsRoot(object.Namespace)) {
			return true
		}
	}
	return false
}
