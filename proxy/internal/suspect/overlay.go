package suspect

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"isthmus.dev/isthmus/xds"
)

// overlay writes marks into the configuration for Envoy. It remembers its results, so that an update from the control
// plane costs no more decoding than what it changes.
type overlay struct {
	listenerVersion string
	listeners       []xds.Resource

	marks *marks
	// unreachable are the clusters whose gateway addresses are all suspected.
	unreachable []string
	// assignments are the marked load assignments, by the version of the original. Body is nil if none is needed.
	assignments map[string]xds.Resource
}

func (o *overlay) apply(state xds.State, m *marks) xds.State {
	if version := state.Version(xds.ListenerType); version != o.listenerVersion {
		o.listenerVersion, o.listeners = version, nil
		for r := range state.All(xds.ListenerType) {
			if !strings.HasPrefix(r.Name, egressPrefix) {
				continue
			}
			if logged, err := withSlotLog(r); err == nil { // Envoy reports an invalid listener
				o.listeners = append(o.listeners, logged)
			}
		}
	}
	return state.Apply(xds.ListenerType, o.listeners, nil).Apply(xds.EndpointType, o.marked(state, m), nil)
}

// marked returns the load assignments that the marks change.
func (o *overlay) marked(state xds.State, m *marks) (out []xds.Resource) {
	if len(m.suspects) == 0 && len(m.reconnects) == 0 {
		o.assignments = nil
		return nil
	}
	before := o.assignments
	if unreachable := m.unreachable(state); m != o.marks || !slices.Equal(unreachable, o.unreachable) {
		o.marks, o.unreachable, before = m, unreachable, nil
	}
	o.assignments = make(map[string]xds.Resource, len(before))
	affected := slices.AppendSeq(slices.Collect(maps.Keys(m.suspects)), maps.Keys(m.reconnects))
	for r := range state.All(xds.EndpointType) {
		marked, known := before[r.Version]
		if !known && (slices.ContainsFunc(affected, func(p peer) bool { return p.mayBeIn(r) }) ||
			slices.ContainsFunc(o.unreachable, func(c string) bool { return bytes.Contains(r.Body.GetValue(), []byte(egressPrefix+c)) })) {
			marked = o.mark(r)
		}
		if o.assignments[r.Version] = marked; marked.Body != nil {
			out = append(out, marked)
		}
	}
	return out
}

func (m *marks) unreachable(state xds.State) (clusters []string) {
	for p := range m.suspects {
		if !p.isGateway() {
			continue
		}
		all := true
		for _, address := range gatewaysOf(state, p.cluster) {
			all = all && m.suspects[peer{cluster: p.cluster, address: address}]
		}
		if all {
			clusters = append(clusters, p.cluster)
		}
	}
	slices.Sort(clusters)
	return slices.Compact(clusters)
}

// mark degrades the suspects of one load assignment. Envoy keeps their connections, and uses them only when no priority has a
// healthy endpoint. A slot that must reconnect gets a new endpoint ID: Envoy drains the old endpoint's connection.
func (o *overlay) mark(r xds.Resource) xds.Resource {
	a := decodeAssignment(r)
	suspected := func(p peer) bool {
		return o.marks.suspects[p] || p.slot != "" && slices.Contains(o.unreachable, p.cluster)
	}
	// Consistent hashing does not fall back to degraded endpoints, so there must be another one, or another part.
	alternative := strings.Contains(r.Name, partSeparator)
	for p := range endpoints(a) {
		alternative = alternative || !suspected(p)
	}
	changed := false
	for p, e := range endpoints(a) {
		if alternative && suspected(p) {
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
	marked, _ := xds.New(r.Name, a) // what was decoded can be encoded
	return marked
}
