package world

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule/admission"
)

// joinDialled finds where workloads are called by their own addresses, if a headless service was touched. It costs what the headless
// services of the cluster have of workloads.
func (f *folding) joinDialled() {
	s, changed := &f.state, !f.old.Owners.Ranges.Same(f.state.Owners.Ranges) || f.old.istioDomain() != f.state.istioDomain()
	edit := s.headless.Edit()
	for name := range f.touched {
		_, was := edit.Get(name)
		service := s.Services.At(name)
		is := service != nil && service.Headless
		if changed = changed || was || is; is {
			edit.Put(name, &struct{}{})
		} else if was {
			edit.Drop(name)
		}
	}
	if !changed {
		return
	}
	s.headless = edit.Map()
	names := slices.SortedFunc(s.headless.Keys(), compareServices)
	next, local := s.dialledFrom("", names), map[string]*mesh.Dialled{}
	for namespace := range s.diallingOtherwise(names) {
		local[namespace] = unlessEqual(s.Owners.Dialled[namespace], s.dialledFrom(namespace, names))
	}
	if len(next.Ports) == 0 && len(local) == 0 {
		next = nil
	}
	s.Dialled, s.Owners.Dialled = unlessEqual(s.Dialled, next), local
}

// unlessEqual returns next, or old if it is equal, because readers compare pointers.
func unlessEqual(old, next *mesh.Dialled) *mesh.Dialled {
	if reflect.DeepEqual(old, next) {
		return old
	}
	return next
}

// diallingOtherwise returns the namespaces for which an endpoint of some services has another owner than for the rest.
func (s *state) diallingOtherwise(services []mesh.ServiceName) map[string]bool {
	out := map[string]bool{}
	for e := range s.dialledEndpoints(services) {
		if e.claim.Service {
			continue
		}
		usual := s.Owners.Dials(e.at, e.claim, "")
		for _, namespace := range s.Owners.Namespaces(e.at.Addr()) {
			if s.Owners.Dials(e.at, e.claim, namespace) != usual {
				out[namespace] = true
			}
		}
	}
	return out
}

// dialledEndpoint is where an instance with a sidecar serves one port of a headless service.
type dialledEndpoint struct {
	service  mesh.ServiceName
	instance *mesh.Workload
	port     uint32
	at       netip.AddrPort
	claim    mesh.Claim
}

func (s *state) dialledEndpoints(services []mesh.ServiceName) iter.Seq[dialledEndpoint] {
	return func(yield func(dialledEndpoint) bool) {
		for _, name := range services {
			service := s.Services.At(name)
			for _, w := range s.Backends.At(name).Instances {
				if w.Bare && (s.istioDomain() == "" || !admission.IsIstio(w)) || !w.Address.IsValid() {
					continue
				}
				claim := s.endpointClaim(service, w)
				for _, p := range service.Ports {
					for _, address := range []netip.Addr{w.Address, w.SecondAddress} {
						at := netip.AddrPortFrom(address, uint16(w.TargetPort(p)))
						if at.IsValid() && at.Port() != 0 && !yield(dialledEndpoint{name, w, p.Number, at, claim}) {
							return
						}
					}
				}
			}
		}
	}
}

// dialledFrom returns the endpoints of some headless services for the clients of a namespace.
func (s *state) dialledFrom(namespace string, services []mesh.ServiceName) *mesh.Dialled {
	winners := map[netip.AddrPort]dialledEndpoint{} // several services may have a workload: the first leads to it
	for e := range s.dialledEndpoints(services) {
		if had, taken := winners[e.at]; taken && mesh.CompareClaims(namespace, had.claim, e.claim) <= 0 {
			continue
		}
		if e.claim.Service || s.Owners.Dials(e.at, e.claim, namespace) {
			winners[e.at] = e
		}
	}
	byService := map[mesh.ServiceName][]dialledEndpoint{}
	for _, e := range winners {
		byService[e.service] = append(byService[e.service], e)
	}
	out := &mesh.Dialled{}
	for _, name := range services {
		out.Ports = append(out.Ports, dialled(name, byService[name], s.istioDomain())...)
	}
	return out
}

// dialled groups the endpoints of one service.
func dialled(service mesh.ServiceName, endpoints []dialledEndpoint, istio mesh.TrustDomain) []mesh.DialledPort {
	type key struct {
		port, target      uint32
		account, workload string
		istio             mesh.TrustDomain
	}
	by := map[key][]netip.Addr{}
	for _, e := range endpoints {
		w := e.instance
		k := key{e.port, uint32(e.at.Port()), w.Name.Namespace + "/" + w.ServiceAccount, traffic.Of("", w).Name(), ""}
		if w.Bare {
			k.istio = istio
		}
		by[k] = append(by[k], e.at.Addr())
	}
	var out []mesh.DialledPort
	for k, addresses := range maps.All(by) {
		slices.SortFunc(addresses, netip.Addr.Compare)
		out = append(out, mesh.DialledPort{
			Service: service, Port: k.port, Target: k.target, Account: k.account, Workload: k.workload, IstioDomain: k.istio, Addresses: addresses,
		})
	}
	slices.SortFunc(out, func(a, b mesh.DialledPort) int {
		return cmp.Or(cmp.Compare(a.Target, b.Target), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Workload, b.Workload), cmp.Compare(a.Port, b.Port),
			cmp.Compare(a.IstioDomain, b.IstioDomain))
	})
	return out
}
