package mesh

import "slices"

// This file holds the lists of clusters and regions that a host's traffic may not leave.

// BoundaryAnnotation sets a boundary on a DestinationRule or on MeshSettings.
const BoundaryAnnotation = "isthmus.dev/boundary"

// Boundary allows the listed clusters, and the clusters of the listed regions. With empty lists it allows none.
type Boundary struct {
	// By names the setting and its object, for messages.
	By                string
	Clusters, Regions []string
}

// Boundaries holds boundaries that must all allow a cluster.
type Boundaries []*Boundary

// Excludes returns the By of the first boundary that does not allow a cluster, or "" if all do.
func (l Boundaries) Excludes(cluster, region string) string {
	for _, b := range l {
		if !slices.Contains(b.Clusters, cluster) && !slices.Contains(b.Regions, region) {
			return b.By
		}
	}
	return ""
}

// MeshBoundary holds the boundaries of MeshSettings.
type MeshBoundary struct {
	// All applies to every host. It may be nil.
	All *Boundary
	// ClusterLocal is Istio's serviceSettings, by host name or wildcard.
	ClusterLocal map[string]bool
	// Clusters is the setting meshClusters. Unless it is empty, global names reach no other member.
	Clusters []string `json:",omitempty"`
}

// ServesGlobalNames reports whether another member may get the traffic of global names. m may be nil.
func (m *MeshBoundary) ServesGlobalNames(member string) bool {
	return m == nil || len(m.Clusters) == 0 || slices.Contains(m.Clusters, member)
}
