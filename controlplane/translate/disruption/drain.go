// Package disruption predicts which open connections a change of configuration closes.
//
// It compares the listeners that proxies have before and after the change in the way Envoy does, and knows nothing about the
// fields that cause a difference. It is pure.
package disruption

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// Time is how long Envoy keeps the connections of a filter chain or listener that it has replaced.
const Time = 30 * time.Second

// maxServers limits for how many kinds of workload the inbound listener is translated. Each takes about a millisecond.
const maxServers = 1000

// Side is the part of a proxy that closes connections.
type Side string

// The sides.
const (
	Outbound Side = "outbound" // of a client's sidecar
	Inbound  Side = "inbound"  // of a server's sidecar
	Gateway  Side = "gateway"  // an ingress or egress gateway
)

// Loss is what the proxies of some workloads close.
type Loss struct {
	Side Side
	// Workloads are sorted by name.
	Workloads []mesh.WorkloadName
	// Connections describe what closes, such as "TCP connections to port 5432". They are sorted.
	Connections []string
}

// Report is the result of [Forecast].
type Report struct {
	Losses []Loss
	// Unchecked is the number of workloads whose inbound listeners may differ, but were not compared.
	Unchecked int
}

// Forecast compares the proxies of the first plan's workloads under two plans.
func Forecast(before, after build.Plan) Report {
	if !before.Serves() || !after.Serves() {
		return Report{}
	}
	plans := build.Compare(before, after)
	f := forecast{listeners: map[versions][]string{}, states: map[versions][]string{}, losses: map[string]*Loss{}}
	var servers, clients, gateways []*mesh.Workload
	for _, w := range plans.Candidates() {
		name := w.Name
		if w.Ingress && plans.GatewayDiffers(name) {
			gateways = append(gateways, w)
		}
		if w.Ingress || w.Bare || name.Namespace == mesh.SystemNamespace {
			continue // no sidecar
		}
		if plans.OutboundDiffers() {
			clients = append(clients, w)
		}
		if plans.InboundDiffers(name) {
			servers = append(servers, w)
		}
	}
	var out Report
	for i, replicas := range groupReplicas(servers, nil) {
		if i < maxServers {
			f.compare(Inbound, replicas, plans.Inbound)
		} else {
			out.Unchecked += len(replicas)
		}
	}
	for _, replicas := range groupReplicas(clients, plans.Alike) {
		f.compare(Outbound, replicas, plans.Outbound)
	}
	for _, replicas := range groupReplicas(gateways, nil) {
		f.compare(Gateway, replicas, plans.Gateway)
	}
	for _, key := range slices.Sorted(maps.Keys(f.losses)) {
		slices.SortFunc(f.losses[key].Workloads, compareNames)
		out.Losses = append(out.Losses, *f.losses[key])
	}
	return out
}

// groupReplicas groups workloads that rules treat alike, in the order of their names. alike, if not nil, can give wider groups.
func groupReplicas(all []*mesh.Workload, alike func(*mesh.Workload) string) [][]mesh.WorkloadName {
	slices.SortFunc(all, func(a, b *mesh.Workload) int { return compareNames(a.Name, b.Name) })
	var out [][]mesh.WorkloadName
	index := map[string]int{}
	for _, w := range all {
		var key string
		if alike != nil {
			key = alike(w)
		}
		if key == "" {
			key = fmt.Sprint(w.Name.Namespace, w.LabelSets(), w.Ports) // fmt sorts the keys of maps
		}
		if _, known := index[key]; !known {
			index[key], out = len(out), append(out, nil)
		}
		out[index[key]] = append(out[index[key]], w.Name)
	}
	return out
}

func compareNames(a, b mesh.WorkloadName) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

// versions are content hashes before and after the change.
type versions struct{ before, after string }

// forecast caches comparisons, because most proxies share most listeners.
type forecast struct {
	// listeners and states are the connections that close, by the versions of one listener and of all listeners of a proxy.
	listeners, states map[versions][]string
	losses            map[string]*Loss
}

// compare records what the first of some replicas closes for all of them.
func (f *forecast) compare(side Side, replicas []mesh.WorkloadName, states func(mesh.WorkloadName) (before, after xds.State)) {
	before, after := states(replicas[0])
	connections := f.closed(side, before, after)
	if len(connections) == 0 {
		return
	}
	key := string(side) + strings.Join(connections, "\n")
	if f.losses[key] == nil {
		f.losses[key] = &Loss{Side: side, Connections: connections}
	}
	f.losses[key].Workloads = append(f.losses[key].Workloads, replicas...)
}

// closed describes the connections that a proxy closes between two states.
func (f *forecast) closed(side Side, before, after xds.State) []string {
	whole := versions{before.Version(xds.ListenerType), after.Version(xds.ListenerType)}
	out, known := f.states[whole]
	if known {
		return out
	}
	changed, removed := xds.Diff(before, after, xds.ListenerType)
	for _, name := range slices.Concat(changed, removed) {
		old, existed := before.Get(xds.ListenerType, name)
		if !existed {
			continue
		}
		next, _ := after.Get(xds.ListenerType, name)
		one := versions{old.Version, next.Version}
		if _, known := f.listeners[one]; !known {
			f.listeners[one] = describeDrained(side, decode(old), decode(next))
		}
		out = append(out, f.listeners[one]...)
	}
	slices.Sort(out)
	f.states[whole] = slices.Compact(out)
	return f.states[whole]
}
