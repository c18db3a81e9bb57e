// Package topology adds a client's location to its labels, so that sourceLabels can match it, as in Istio.
package topology

import (
	"maps"

	"isthmus.dev/isthmus/mesh"
)

// Labels returns a copy of labels with the known parts of a location. They replace what a pod claims for itself.
func Labels(labels map[string]string, cluster mesh.ClusterName, at mesh.Locality) map[string]string {
	out := make(map[string]string, len(labels)+4)
	maps.Copy(out, labels)
	for key, value := range map[string]string{
		mesh.LabelCluster: string(cluster), mesh.LabelNetwork: string(cluster), mesh.LabelRegion: at.Region, mesh.LabelZone: at.Zone,
	} {
		if value != "" {
			out[key] = value
		}
	}
	return out
}

// Of returns the [Labels] of a workload of this cluster.
func Of(t *mesh.Trust, w *mesh.Workload) map[string]string {
	at := mesh.Locality{Zone: w.Zone}
	if self, ok := t.Member(t.Self); ok {
		at.Region = self.Region
	}
	return Labels(w.Labels, t.Self, at)
}
