package world

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// finish joins what the updates have changed: each index is computed here and nowhere else.
func (f *folding) finish() (state, bool) {
	f.joinIstio()
	f.joinGatewayAPI()
	f.joinLists()
	s := &f.state
	s.Objects, s.Findings, s.Workloads, s.Placements, s.Endpoints = f.objects.Map(), f.said.Map(), f.instances.Map(), f.placements.Map(), f.listed.Map()
	s.Senders, s.Delegators, s.Access, s.Reports = f.senders.Map(), f.delegators.Map(), f.access.Map(), f.reports.Map()
	f.joinTracing()
	s.Entries, s.Keys = f.entries.Map(), f.keys.Map()
	s.Fronts, s.Credentials = f.fronts.Map(), f.credentials.Map()
	f.joinKeys()
	f.groupEntries()
	f.define()
	f.joinRules()
	s.VIPs, s.AllocatedVIPs = f.vips.Map(), f.allocated.Map()
	s.services, s.workloads = f.services.close(), f.workloads.close()
	s.Machines, s.machineLabels = f.machines.Map(), f.machineLabels.close()
	f.joinEdges()
	f.joinOwners()
	f.joinBackends()
	f.joinEndpointOwners()
	f.joinDialled()
	f.joinServing()
	f.joinStrictExports()
	f.joinGatewayAccounts()
	f.joinAdmissions()
	f.joinLingering(f.touched, f.joinImports())
	f.joinImportRules()
	f.joinGlobal()
	if zones := f.zones.Map(); !zones.Same(s.zones) {
		s.zones = zones
		if names := slices.Sorted(zones.Keys()); !slices.Equal(names, s.Zones) {
			s.Zones = names
		}
	}
	s.Ready = true
	for _, source := range mesh.Sources {
		s.Ready = s.Ready && s.synced[source]
	}
	return *s, f.changed()
}

// identity is what proxies are served by; last is what they were.
func identity(trust, last *mesh.Trust) *mesh.Trust {
	if trust != nil || last == nil {
		return trust
	}
	alone := *last
	alone.Members, alone.Unconfirmed = nil, nil
	if self, ok := last.Member(last.Self); ok {
		alone.Members = []mesh.Member{*self}
	}
	return &alone
}

// changed reports whether a reader of the snapshot has something new to see. Remote changes whenever a peer is seen, and
// reaches readers through Imports.
func (f *folding) changed() bool {
	before := f.old.Snapshot
	before.Remote = f.state.Remote
	return f.trust || !immutable.ShallowEqual(before, f.state.Snapshot)
}

// define puts services together with their exports.
func (f *folding) define() {
	services := f.state.Services.Edit()
	for name := range f.redefined {
		old, _ := services.Get(name)
		service, export := f.declared(name)
		f.touched[name], f.imported[name] = true, true
		if service == nil {
			services.Drop(name)
		} else {
			defined := *service
			defined.Export = export
			services.Put(name, &defined)
		}
		f.address(name, old, service)
		if from, to := filed(old), filed(service); !slices.Equal(from, to) {
			f.services.move(name, from, to)
		}
	}
	f.state.Services = services.Map()
}

// address keeps the address that a service has from elsewhere among those that the mesh gives out.
func (f *folding) address(name mesh.ServiceName, old, service *mesh.Service) {
	switch host := name.LocalHost(); {
	case service != nil && service.Address.IsValid():
		f.vips.Put(host, &service.Address)
	case old != nil && old.Address.IsValid():
		allocated, _ := f.allocated.Get(host)
		putOrDrop(f.vips, host, allocated)
	}
}

// declared are a service and its export as their objects say.
func (f *folding) declared(name mesh.ServiceName) (service *mesh.Service, export *mesh.Export) {
	if name.Namespace == "" || name.IsRival() {
		return f.grouped[name], nil
	}
	if o := f.state.Objects.At(mesh.ObjectName{Kind: config.KindService, Namespace: name.Namespace, Name: name.Name}); o != nil {
		service, _ = (*o).(*mesh.Service)
	} else {
		service = f.state.gatewayAlias(name)
	}
	if o := f.state.Objects.At(exportObject(name)); o != nil {
		export, _ = (*o).(*mesh.Export)
	}
	return service, export
}

func exportObject(name mesh.ServiceName) mesh.ObjectName {
	return mesh.ObjectName{Kind: config.KindServiceExport, Namespace: name.Namespace, Name: name.Name}
}

// joinBackends finds who is behind the services that changed, and behind those that a changed workload is or was behind.
func (f *folding) joinBackends() {
	s := &f.state
	for name := range f.moved {
		for _, w := range []*mesh.Workload{f.old.Workloads.At(name), s.Workloads.At(name)} {
			for _, service := range s.selecting(w) {
				f.touched[service.Name] = true
			}
		}
	}
	for name := range f.redefined {
		f.restand(f.old.Services.At(name), s.Services.At(name))
	}
	f.touchListing()
	backends := s.Backends.Edit()
	for name := range f.touched {
		old, _ := backends.Get(name)
		service := s.Services.At(name)
		if service == nil {
			backends.Drop(name)
			f.setUnselected(name, nil)
			s.setTransition(name, transition{})
			continue
		}
		b, unselected := f.behind(service, old)
		f.setUnselected(name, unselected)
		if old == nil || !sameBackends(old, b) {
			backends.Put(name, b)
		}
	}
	s.Backends = backends.Map()
}

// restand marks the workloads that a changed service selects or selected. A sidecar serves the services that select its
// workload, whether or not their EndpointSlices list it yet.
func (f *folding) restand(all ...*mesh.Service) {
	for _, service := range all {
		if service != nil {
			for _, w := range f.state.picked(service) {
				f.moved[w.Name] = true
			}
		}
	}
}

// selecting are the services whose selector picks w, in no order.
func (s *state) selecting(w *mesh.Workload) []*mesh.Service {
	var out []*mesh.Service
	for _, p := range pairsOf(w) {
		for name := range s.services.at(p).Keys() {
			if service := s.Services.At(name); service != nil && mesh.Selected(service.Selector, w.Labels) {
				out = append(out, service)
			}
		}
	}
	return out
}

// behind is the join of one service; old is what it was. It also returns the pods that are listed but not selected.
func (f *folding) behind(service *mesh.Service, old *mesh.Backends) (b *mesh.Backends, unselected []mesh.WorkloadName) {
	s := &f.state
	b = &mesh.Backends{Service: service.Name}
	if service.Listed {
		b.Instances, unselected = s.told(service, old)
	} else {
		// A gateway alias also picks pods that have no address yet.
		b.Instances = slices.DeleteFunc(s.picked(service), func(w *mesh.Workload) bool { return w.ReadsSecrets() && !w.Address.IsValid() })
	}
	slices.SortFunc(b.Instances, compareInstances)
	instances, former := f.transit(service, old, b.Instances)
	b.Instances, unselected = instances, append(unselected, former...)
	accounts := map[string]bool{}
	for _, w := range b.Instances {
		if b.Bare = b.Bare || w.Bare; w.ServiceAccount != "" && !w.Bare {
			accounts[w.Name.Namespace+"/"+w.ServiceAccount] = true
		}
	}
	b.Accounts = slices.Sorted(maps.Keys(accounts))
	b.Foreign = s.foreignEndpoints(service, b.Instances)
	b.Edge = b.Bare && service.Export != nil && len(s.Edges) > 0
	b.Bridged = s.bridged(service, b)
	if service.Headless && service.Export != nil {
		b.Pods, b.OmittedPods = s.podRecords(service, b)
	}
	if placed := s.Placements.At(service.Name); placed != nil && service.Export != nil {
		b.Slots = allocate.Live(placed.Slots, b.Callable(), SubsetKeys(&s.Snapshot, service.Name), service.Ports)
		b.Served = placed.Served
	}
	return b, unselected
}

// picked are the workloads that a service's selector picks, in no order.
func (s *state) picked(service *mesh.Service) []*mesh.Workload {
	return s.pickedFrom(s.workloads, service)
}

// pickedFrom is picked for the workloads of one index.
func (s *state) pickedFrom(index labels[mesh.WorkloadName], service *mesh.Service) []*mesh.Workload {
	var out []*mesh.Workload
	var least set[mesh.WorkloadName]
	first := true
	for k, v := range service.Selector {
		if of := index.at(pair{service.Home(), k, v}); first || of.Len() < least.Len() {
			least, first = of, false
		}
	}
	for name := range least.Keys() {
		if w := s.Workloads.At(name); mesh.Selected(service.Selector, w.Labels) {
			out = append(out, w)
		}
	}
	return out
}

// SubsetKeys are the labels by which subsets of a service select: those that travel with its slots.
func SubsetKeys(s *Snapshot, name mesh.ServiceName) []string {
	var subsets []mesh.Subset
	if of := s.Rules.At(name.ClusterSetHost()); of != nil {
		for _, w := range of.Policies {
			for i := range w.Rule.Subsets {
				subsets = append(subsets, w.Rule.Subsets[i].Subset)
			}
		}
	}
	return allocate.Keys(subsets...)
}

// sameBackends compares instances by identity, as readers do.
func sameBackends(a, b *mesh.Backends) bool {
	return slices.Equal(a.Instances, b.Instances) && reflect.DeepEqual(a, b)
}

// joinServing finds the services of the workloads that changed. Those that stand behind the same share what says so.
func (f *folding) joinServing() {
	s := &f.state
	serving := s.Serving.Edit()
	alike := map[*mesh.Service][]*mesh.Serving{} // by the first service
	for name := range f.moved {
		w := s.Workloads.At(name)
		if w == nil {
			serving.Drop(name)
			continue
		}
		of := s.servicesOf(w)
		slices.SortFunc(of, func(a, b *mesh.Service) int { return compareServices(a.Name, b.Name) })
		old, had := serving.Get(name)
		switch {
		case len(of) == 0:
			serving.Drop(name)
		case !had || !slices.EqualFunc(old.Services, of, sameService):
			i := slices.IndexFunc(alike[of[0]], func(a *mesh.Serving) bool { return slices.Equal(a.Services, of) })
			if i < 0 {
				i, alike[of[0]] = len(alike[of[0]]), append(alike[of[0]], &mesh.Serving{Services: of})
			}
			serving.Put(name, alike[of[0]][i])
		}
	}
	s.Serving = serving.Map()
}

func compareServices(a, b mesh.ServiceName) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

func compareObjects(a, b mesh.ObjectName) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
}
