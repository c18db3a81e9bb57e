package build

import (
	"maps"
	"reflect"
	"slices"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
)

// slots renews what the east-west gateways have: of the services that changed, the slots whose pods did. It returns
// those services.
func (st *step) slots() map[mesh.ServiceName]bool {
	c := newChange()
	names := map[mesh.ServiceName]bool{}
	if !sameSelf(st.old.Identity, st.new.Identity) || !reflect.DeepEqual(linksOf(st.old), linksOf(st.new)) || st.old.Mesh != st.new.Mesh {
		for name := range st.new.Services.Keys() { // grants and root namespaces may be others
			names[name] = true
		}
	}
	for name := range immutable.Diff(st.old.Services, st.new.Services) {
		names[name] = true
	}
	for name := range immutable.Diff(st.old.Backends, st.new.Backends) {
		names[name] = true
	}
	for name := range immutable.Diff(st.old.Placements, st.new.Placements) {
		names[name] = true
	}
	if !slices.Equal(st.old.Edges, st.new.Edges) {
		for name := range st.edge.exports.Keys() {
			names[name] = true
		}
	}
	for host := range immutable.Diff(st.old.Rules, st.new.Rules) {
		if name, _ := mesh.ServiceOf(host); !maps.Equal(keepalives(st.old, name), keepalives(st.new, name)) {
			names[name] = true
		}
	}
	for name := range names {
		st.slotsOf(c, name)
	}
	if st.old.Identity != st.new.Identity || st.gatewayOptions(st.old) != st.gatewayOptions(st.new) {
		st.entrance(c)
	}
	st.gateway = c.apply(st.gateway)
	return names
}

func (st *step) gatewayOptions(s *world.Snapshot) translate.Options {
	o := st.options
	o.HTTP1 = s.Mesh.ProtocolSettings().PreserveHeaderCase
	return o
}

func linksOf(s *world.Snapshot) []mesh.Link {
	if s.Identity == nil {
		return nil
	}
	return s.Identity.Links
}

// entrance renews what does not depend on single services.
func (st *step) entrance(c *change) {
	now := translate.Gateway(st.new.Identity, true, st.gatewayOptions(st.new))
	for t, list := range now {
		c.put(t, list...)
	}
	if st.old.Identity == nil {
		return
	}
	for t, list := range translate.Gateway(st.old.Identity, true, st.gatewayOptions(st.old)) {
		for _, r := range list {
			if !slices.ContainsFunc(now[t], func(n resource) bool { return n.Name == r.Name }) {
				c.remove(t, r.Name)
			}
		}
	}
}

// exported is a service that this cluster exports and may; nil if it does not.
func exported(s *world.Snapshot, name mesh.ServiceName) *mesh.Service {
	service := s.Services.At(name)
	if service == nil || s.Identity == nil {
		return nil
	}
	if m, ok := s.Identity.Member(s.Identity.Self); !ok || !m.Exports(service) {
		return nil
	}
	return service
}

func (st *step) slotsOf(c *change, name mesh.ServiceName) {
	before, after := targetsIn(st.old, name), targetsIn(st.new, name)
	for sni := range before {
		if _, stays := after[sni]; !stays {
			c.remove(xds.ClusterType, sni)
			c.remove(xds.EndpointType, sni)
		}
	}
	had, has := keepalives(st.old, name), keepalives(st.new, name)
	for sni, is := range after {
		was, known := before[sni]
		if keepalive := has[is.Port.Number]; !known || keepalive != had[is.Port.Number] {
			cluster := translate.SlotCluster(sni)
			if keepalive != "" {
				cluster = xds.Encoded(sni, cluster.Body.MessageName(), slices.Concat(cluster.Body.Value, []byte(keepalive)))
			}
			c.put(xds.ClusterType, cluster)
			st.work.Slots++
		}
		if !known || was.Port != is.Port || !slices.Equal(was.Pods, is.Pods) || hasBare(is) && !slices.Equal(st.old.Edges, st.new.Edges) {
			c.put(xds.EndpointType, translate.GatewayEndpoints(is, st.new.Edges))
			st.work.Slots++
		}
	}
}

// keepalives returns, by port, the short TCP keepalives that apply to an exported service in its own namespace, as encoded fields
// of an Envoy cluster. Only the gateway can notice that the node of a remote client's server is lost.
func keepalives(s *world.Snapshot, name mesh.ServiceName) map[uint32]string {
	service, rules := exported(s, name), s.Rules.At(name.ClusterSetHost())
	if service == nil || rules == nil {
		return nil
	}
	self := selfOf(s)
	host := rule.Host{Name: name.ClusterSetHost(), Service: name, Rules: rules, Root: self.Root, SecondRoot: self.SecondRoot}
	effective, out := host.For(name.Namespace), map[uint32]string{}
	for _, p := range service.Ports {
		if pool := effective.Settings(p.Number, "", self.Cluster).Pool; pool != nil && pool.OwnKeepalive {
			out[p.Number] = string(tuning.ShortenedKeepalive(pool.TCP))
		}
	}
	return out
}

// targetsIn are the slots and headless pods of a service that this cluster exports and may, by server name. Links know none: to
// them a service is one, and they expect the identities of its sidecars.
func targetsIn(s *world.Snapshot, name mesh.ServiceName) map[string]translate.EdgeTarget {
	service, backends := exported(s, name), s.Backends.At(name)
	if service == nil || backends == nil {
		return nil
	}
	host, out := name.ClusterSetHost(), map[string]translate.EdgeTarget{}
	// The edge proxy's plaintext would hide the client's identity from the policies of Istio's sidecar.
	unbridged := func(pods []*mesh.Workload) []*mesh.Workload {
		if len(backends.Bridged) == 0 {
			return pods
		}
		return slices.DeleteFunc(slices.Clone(pods), func(w *mesh.Workload) bool { return backends.Bridged[w.Name] })
	}
	add := func(pods []*mesh.Workload, sni func(port uint32) string) {
		pods = unbridged(pods)
		for _, p := range service.Ports {
			target := translate.EdgeTarget{SNI: sni(p.Number), Port: p, Pods: pods}
			out[target.SNI] = target
		}
	}
	by := make(map[mesh.WorkloadName]*mesh.Workload, len(backends.Instances))
	for _, w := range backends.Instances {
		by[w.Name] = w
	}
	for _, slot := range backends.Slots {
		var pods []*mesh.Workload
		for _, pod := range slot.Pods {
			pods = append(pods, by[pod])
		}
		add(pods, func(port uint32) string { return mesh.SlotSNI(slot.Slot.Index, port, "", host) })
	}
	for pod, index := range allocate.PodIndexes(backends.Slots, len(service.Ports)) {
		add([]*mesh.Workload{by[pod]}, func(port uint32) string { return mesh.SlotSNI(index, port, "", host) })
	}
	if placed := s.Placements.At(name); placed != nil {
		callable := unbridged(backends.Callable())
		for _, slot := range placed.Slots {
			for _, p := range service.Ports {
				addStandIns(out, slot, p, host, callable)
			}
		}
	}
	for _, record := range backends.Pods {
		at := slices.IndexFunc(backends.Instances, func(w *mesh.Workload) bool { return w.Address == record.Address })
		add(backends.Instances[at:at+1], func(port uint32) string { return mesh.PodSNI(record.Hostname, port, host) })
	}
	if slices.ContainsFunc(s.Identity.Links, func(l mesh.Link) bool { return l.Calls(service) }) {
		meshed := slices.DeleteFunc(slices.Clone(backends.Callable()), func(w *mesh.Workload) bool { return w.Bare })
		add(meshed, func(port uint32) string { return mesh.SNI(port, "", host) })
	}
	return out
}

// addStandIns gives ready pods to those server names of a slot that have none. An importer whose catalogue is outdated still uses them.
func addStandIns(targets map[string]translate.EdgeTarget, slot mesh.SlotPods, p mesh.Port, host mesh.Host, callable []*mesh.Workload) {
	if slot.Claim == nil {
		return
	}
	serves := func(w *mesh.Workload) bool { return w.Serves(w.TargetPort(p)) && w.Address.IsValid() }
	fitting := func(pods []*mesh.Workload) (out []*mesh.Workload) {
		for _, w := range pods {
			if allocate.FitsSlot(slot.Claim, w) && serves(w) {
				out = append(out, w)
			}
		}
		return out
	}
	standIns := fitting(targets[mesh.SlotSNI(slot.Slot.Index, p.Number, "", host)].Pods)
	if len(standIns) == 0 {
		standIns = fitting(callable)
	}
	if len(standIns) == 0 {
		return
	}
	fill := func(index uint32, pods ...*mesh.Workload) {
		if sni := mesh.SlotSNI(index, p.Number, "", host); !slices.ContainsFunc(targets[sni].Pods, serves) {
			targets[sni] = translate.EdgeTarget{SNI: sni, Port: p, Pods: pods}
		}
	}
	fill(slot.Slot.Index, standIns...)
	for _, index := range slot.Claim.PodIndexes {
		fill(index, standIns[int(index/allocate.SlotStride)%len(standIns)]) // only one, so that equal hashes still meet
	}
}

// WithFederation returns the plan with another [translate.Options.Federation].
func (p Plan) WithFederation(address string) Plan {
	if p.options.Federation == address {
		return p
	}
	if p.options.Federation = address; p.seen == nil || p.seen.Identity == nil {
		return p
	}
	st, c := &step{Plan: p, old: p.seen, new: p.seen}, newChange()
	st.entrance(c)
	st.gateway = c.apply(st.gateway)
	return st.Plan
}
