package build

import (
	"iter"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// serviceRecords are the DNS records of Kubernetes Services that the cluster's DNS cannot provide. Both parts are empty in a
// cluster without machines. They are never loaded on demand: as in a pod, the address in a response loads its host.
type serviceRecords struct {
	// machines has every Service, because a machine cannot query the cluster's DNS.
	machines xds.State
	// pods has the headless Services that select a machine, because the cluster's DNS knows only their pods.
	pods xds.State
}

// of returns the records for a sidecar's workload, which may be nil.
func (n serviceRecords) of(w *mesh.Workload) xds.State {
	if w != nil && w.Machine {
		return n.machines
	}
	return n.pods
}

// renewServiceRecords translates the Services that have changed, or all when the first machine appears.
func (st *step) renewServiceRecords() {
	if st.new.Machines.Len() == 0 {
		st.serviceRecords = serviceRecords{}
		return
	}
	old, domain := st.old, st.new.Mesh.Domain()
	if old.Machines.Len() == 0 || old.Mesh.Domain() != domain {
		old, st.serviceRecords = &world.Snapshot{}, serviceRecords{}
	}
	due := map[mesh.ServiceName]bool{}
	for name := range immutable.Diff(old.Services, st.new.Services) {
		due[name] = true
	}
	for _, changed := range []iter.Seq[mesh.ServiceName]{immutable.Diff(old.Backends, st.new.Backends), immutable.Diff(old.Endpoints, st.new.Endpoints)} {
		for name := range changed {
			if service := st.new.Services.At(name); service != nil && service.Headless {
				due[name] = true
			}
		}
	}
	machines, pods := newChange(), newChange()
	for name := range due {
		machines.remove(xds.NameTableType, translate.ServiceNamesName(name))
		pods.remove(xds.NameTableType, translate.ServiceNamesName(name))
		service := st.new.Services.At(name)
		if service == nil || !service.Listed {
			continue
		}
		var members []mesh.Listed
		if service.Headless {
			members = st.new.Members(service)
		}
		records := translate.ServiceNames(service, members, domain)
		st.work.Names++
		machines.put(xds.NameTableType, records)
		if service.Headless && slices.ContainsFunc(st.new.Backends.At(name).Instances, func(w *mesh.Workload) bool { return w.Machine }) {
			pods.put(xds.NameTableType, records)
		}
	}
	st.serviceRecords = serviceRecords{machines: machines.apply(st.serviceRecords.machines), pods: pods.apply(st.serviceRecords.pods)}
}
