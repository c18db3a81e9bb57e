package checks

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Denials names the services of this cluster whose proxies deny at least nine calls in ten. Denying some clients is what
// policies are for, but denying nearly all suggests a mistake. There is no check if there are no such services.
func Denials(w telemetry.Window) []health.Check {
	all, denied := map[stat.Service]uint64{}, map[stat.Service]uint64{}
	for row := range w.Rows() {
		for _, host := range countedHosts(&row.Series) {
			if service := stat.ServiceOf(host); row.From == w.Self && row.Reporter == traffic.Destination && service.Namespace != "" {
				all[service] += row.Ended()
				denied[service] += row.Denied
			}
		}
	}
	var names []string
	for service, n := range denied {
		if n >= minUnanswered && 10*n >= 9*all[service] {
			names = append(names, service.Namespace+"/"+service.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []health.Check{{
		ID: "denials", Status: health.Warn,
		Message: "in the last minute, the mesh denied nearly all calls to " + hint.Several(names, mostServices),
		Hint:    "'isthmus stat service' shows the clients, the reasons and the policies",
	}}
}
