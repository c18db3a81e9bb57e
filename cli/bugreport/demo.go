package bugreport

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// demoPlanes returns the control planes of the demo's clusters that have logs.
func demoPlanes(dir string, logs map[string]string) []controlPlane {
	var planes []controlPlane
	for _, name := range slices.Sorted(maps.Keys(logs)) {
		if cluster, ok := strings.CutSuffix(name, "/controlplane"); ok {
			planes = append(planes, controlPlane{dir: cluster, flags: []string{"--dir=" + dir, "--cluster=" + cluster}})
		}
	}
	return planes
}

// collectDemo collects the demo's status and its logs, which remain after it has stopped.
func (r *report) collectDemo(ctx context.Context, dir string, logs map[string]string) {
	items := []item{r.command("demo/status.txt", []string{"--dir=" + dir}, "demo status")}
	for _, name := range slices.Sorted(maps.Keys(logs)) {
		items = append(items, localFile("demo/"+name+".log", logs[name]))
	}
	r.run(ctx, items...)
}
