package translate

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/admission"
)

func TestEndpointsVaryByClientOnlyBetweenClusters(t *testing.T) {
	drainedIn := func(cluster mesh.ClusterName) *Host {
		return &Host{Exporters: []Exporter{{Exporter: mesh.Exporter{Cluster: cluster, Drained: true}, policies: &admission.Summary{}}}}
	}
	if VariesByClient(drainedIn("east"), drainedIn("east")) {
		t.Error("a route between two hosts of one cluster varies by client")
	}
	if !VariesByClient(drainedIn("east"), drainedIn("west")) {
		t.Error("a route to another cluster's host does not vary by client")
	}
}
