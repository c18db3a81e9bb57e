package checks

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// Rejected names the objects that proxies have rejected. There is no check if there are none.
func Rejected(snapshot *world.Snapshot) []health.Check {
	var objects []string
	for _, findings := range snapshot.Rejected.All() {
		for _, f := range *findings {
			objects = append(objects, strings.TrimSpace(f.Object+" "+f.File))
		}
	}
	if len(objects) == 0 {
		return nil
	}
	slices.Sort(objects)
	return []health.Check{{
		ID: "rejected", Status: health.Fail, Message: "Envoy rejected " + hint.Several(objects, 10),
		Hint: "'isthmus analyze' shows the proxies, Envoy's error and the effect; correct or delete each object",
	}}
}
