// Package gatewaysecrets brings the Kubernetes Secrets that credentialName fields name into the mesh state.
//
// The control plane reads them ([Read]) for the gateways of its own namespace, which must not have access to the CA keys, and for
// Gateway API listeners. Any other gateway reads its Secrets itself, and reports all but the keys ([Server]).
package gatewaysecrets

import (
	"context"
	"slices"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// demand follows the names of the Secrets that one reader has to read.
type demand struct {
	state  platform.State
	reader mesh.WorkloadName
	seen   *world.Snapshot // nil before the first complete state
	names  []string        // sorted
}

// refresh updates names, and withdraws the reader's results for all other Secrets. It reports whether the reader needs to be told.
func (d *demand) refresh(ctx context.Context) (changed bool, err error) {
	s, old := d.state.Snapshot(), d.seen
	if !s.Ready || old != nil && old.StrictGuards() == s.StrictGuards() && old.Mesh == s.Mesh &&
		old.Fronts.Same(s.Fronts) && old.Originating.Same(s.Originating) && old.Gateways.Same(s.Gateways) &&
		old.GatewayAPI.BackendTLS.Same(s.GatewayAPI.BackendTLS) {
		return false, nil
	}
	var names []string
	if d.reader == mesh.ControlPlaneReader() {
		names = append(s.ListenerSecrets(nil), world.CAConfigMaps(s)...)
	}
	for _, w := range s.Gateways.All() {
		if w.SecretReader == d.reader {
			names = append(names, s.SecretNames(w)...)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if d.seen = s; old != nil && slices.Equal(names, d.names) {
		return false, nil
	}
	before := d.names
	d.names = names
	var unused []mesh.Update
	for _, name := range slices.AppendSeq(slices.Clip(before), s.SecretsOf(d.reader).Keys()) { // s may lack the latest results
		if !d.wants(name) {
			unused = append(unused, mesh.SetSecret{Reader: d.reader, Name: name})
		}
	}
	if len(unused) == 0 {
		return true, nil
	}
	return true, d.state.Send(ctx, unused...)
}

func (d *demand) wants(name string) bool {
	_, found := slices.BinarySearch(d.names, name)
	return found
}
