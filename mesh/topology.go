package mesh

import (
	"maps"
)

// This file adds a client's location to its labels, so that sourceLabels can match it, as in Istio.

// TopologyLabels returns a copy of labels with the known parts of a location. They replace what a pod claims for itself.
func TopologyLabels(labels map[string]string, cluster ClusterName, at Locality) map[string]string {
	out := make(map[string]string, len(labels)+4)
	maps.Copy(out, labels)
	for key, value := range map[string]string{
		LabelCluster: string(cluster), LabelNetwork: string(cluster), LabelRegion: at.Region, LabelZone: at.Zone,
	} {
		if value != "" {
			out[key] = value
		}
	}
	return out
}

// TopologyOf returns the [TopologyLabels] of a workload of this cluster.
func TopologyOf(t *Trust, w *Workload) map[string]string {
	at := Locality{Zone: w.Zone}
	if self, ok := t.Member(t.Self); ok {
		at.Region = self.Region
	}
	return TopologyLabels(w.Labels, t.Self, at)
}
