package document

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const setRegion = "choose the cluster's region with --region, or with the Helm value federation.region"

// RegionOfNodes returns the region of a new member for which none was given. labels are the values of its nodes' region label.
// It is empty without labels. A region is hard to change, so labels that disagree are an error.
func RegionOfNodes(labels []string) (string, error) {
	var regions []string
	for _, label := range labels {
		// A label may have capitals and underscores, as OpenStack's RegionOne has, but a region may not.
		region := strings.ReplaceAll(strings.ToLower(label), "_", "-")
		if err := CheckRegion(region); err != nil {
			return "", hint.Wrap(fmt.Errorf("the nodes' label %s: %w", mesh.LabelRegion, err), setRegion)
		}
		if region != "" && !slices.Contains(regions, region) {
			regions = append(regions, region)
		}
	}
	if len(regions) > 1 {
		err := fmt.Errorf("the nodes' label %s names several regions: %s", mesh.LabelRegion, strings.Join(regions, ", "))
		return "", hint.Wrap(err, setRegion)
	}
	if len(regions) == 0 {
		return "", nil
	}
	return regions[0], nil
}
