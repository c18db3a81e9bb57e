package suspect

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/xds"
)

// overlay writes marks into the configuration for Envoy. It remembers its results, so that an update from the control
// plane costs no more decoding than what it changes.
type overlay struct {
	listenerVersion string
	listeners       []xds.Resource
	// logged are the same listeners, by the version of the original.
	logged map[string]xds.Resource

	marks *marks
	// unreachable are the clusters whose gateway addresses are all suspected, with the mildest of their verdicts.
	unreachable map[string]verdict
	// assignments are the marked load assignments, by the version of the original. Body is nil if none is needed.
	assignments map[string]xds.Resource
}

func (o *overlay) apply(state xds.State, m *marks) xds.State {
	if version := state.Version(xds.ListenerType); version != o.listenerVersion {
		o.listenerVersion = version
		o.addLogs(state)
	}
	return state.Apply(xds.ListenerType, o.listeners, nil).Apply(xds.EndpointType, o.marked(state, m), nil)
}

// addLogs prepares the listeners that report to the agent.
func (o *overlay) addLogs(state xds.State) {
	before := o.logged
	o.listeners, o.logged = nil, make(map[string]xds.Resource, len(before))
	for r := range state.All(xds.ListenerType) {
		logged, known := before[r.Version]
		var err error
		switch {
		case known:
		case strings.HasPrefix(r.Name, xdsname.EgressPrefix):
			logged, err = withSlotLog(r)
		case hasRetries(r):
			logged, err = withAttemptLog(r)
		default:
			continue
		}
		if err == nil { // Envoy reports an invalid listener
			o.listeners, o.logged[r.Version] = append(o.listeners, logged), logged
		}
	}
}

// marked returns the load assignments that the marks change.
func (o *overlay) marked(state xds.State, m *marks) (out []xds.Resource) {
	if len(m.suspects) == 0 && len(m.reconnects) == 0 {
		o.assignments = nil
		return nil
	}
	before := o.assignments
	if unreachable := m.unreachable(state); m != o.marks || !maps.Equal(unreachable, o.unreachable) {
		o.marks, o.unreachable, before = m, unreachable, nil
	}
	o.assignments = make(map[string]xds.Resource, len(before))
	affected := slices.AppendSeq(slices.Collect(maps.Keys(m.suspects)), maps.Keys(m.reconnects))
	clusters := slices.Collect(maps.Keys(o.unreachable))
	for r := range state.All(xds.EndpointType) {
		marked, known := before[r.Version]
		if !known && (slices.ContainsFunc(affected, func(p peer) bool { return p.mayBeIn(r) }) ||
			slices.ContainsFunc(clusters, func(c string) bool { return bytes.Contains(r.Body.GetValue(), []byte(xdsname.EgressPrefix+c)) })) {
			marked = o.mark(r)
		}
		if o.assignments[r.Version] = marked; marked.Body != nil {
			out = append(out, marked)
		}
	}
	return out
}

func (m *marks) unreachable(state xds.State) map[string]verdict {
	clusters := map[string]verdict{}
	for p, mildest := range m.suspects {
		if !p.isGateway() {
			continue
		}
		for _, address := range gatewaysOf(state, p.cluster) {
			mildest = min(mildest, m.suspects[peer{cluster: p.cluster, address: address}])
		}
		if mildest != cleared {
			clusters[p.cluster] = mildest
		}
	}
	return clusters
}

func (o *overlay) verdict(p peer) verdict {
	if p.slot == "" {
		return o.marks.suspects[p]
	}
	return max(o.marks.suspects[p], o.unreachable[p.cluster])
}

// mark degrades the suspects of one load assignment and removes the abandoned endpoints. Envoy keeps a degraded endpoint's
// connections, and uses it only when no priority has a healthy one. A slot that must reconnect gets a new endpoint ID, so that
// Envoy drains the old endpoint's connection.
func (o *overlay) mark(r xds.Resource) xds.Resource {
	a := decodeAssignment(r)
	// Consistent hashing does not fall back to degraded endpoints, so there must be another one, or another part.
	alternative := strings.Contains(r.Name, xdsname.PartSeparator)
	for p := range endpoints(a) {
		alternative = alternative || o.verdict(p) == cleared
	}
	changed, removed := false, map[*endpointv3.LbEndpoint]bool{}
	for p, e := range endpoints(a) {
		switch v := o.verdict(p); {
		case v == abandoned:
			removed[e], changed = true, true
		case v == suspected && alternative:
			e.HealthStatus, changed = corev3.HealthStatus_DEGRADED, true
		}
		if n := o.marks.reconnects[p]; n > 0 {
			e.GetEndpoint().GetAddress().GetEnvoyInternalAddress().EndpointId += reconnectMark + strconv.Itoa(n)
			changed = true
		}
	}
	if !changed {
		return xds.Resource{}
	}
	for _, group := range a.Endpoints { // empty groups stay, because retries remember priorities by number
		group.LbEndpoints = slices.DeleteFunc(group.LbEndpoints, func(e *endpointv3.LbEndpoint) bool { return removed[e] })
	}
	marked, _ := xds.New(r.Name, a) // what was decoded can be encoded
	return marked
}
