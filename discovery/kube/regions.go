package kube

import (
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/mesh"
)

// maxNodeRegions keeps a join request below its size limit.
const maxNodeRegions = 16

// NodeRegions returns the distinct values of the nodes' region label, sorted. Nodes without the label do not count.
func (c *Client) NodeRegions(ctx context.Context) ([]string, error) {
	nodes, err := c.server.Metadata.Resource(corev1.SchemeGroupVersion.WithResource("nodes")).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.server.Explain(err, "read the nodes' region")
	}
	seen := map[string]bool{}
	for _, node := range nodes.Items {
		if region := node.Labels[mesh.LabelRegion]; region != "" {
			seen[region] = true
		}
	}
	regions := slices.Sorted(maps.Keys(seen))
	return regions[:min(len(regions), maxNodeRegions)], nil
}
