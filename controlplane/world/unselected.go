package world

import (
	"slices"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// unselected indexes the pods that a service's EndpointSlices list although its selector does not match them: pods that are
// not known yet, were relabelled, or are listed by hand. The label index does not lead from such a pod to the service, whose
// backends still depend on it. Most services have none.
type unselected struct {
	pods     immutable.Map[mesh.ServiceName, []mesh.WorkloadName]
	services immutable.Map[mesh.WorkloadName, set[mesh.ServiceName]]
}

// selects reports whether a service's selector matches a pod, which may be nil.
func selects(service *mesh.Service, w *mesh.Workload) bool {
	return w != nil && w.Name.Namespace == service.Name.Namespace && mesh.Selected(service.Selector, w.Labels)
}

// listing returns the services that list a pod without selecting it.
func (u unselected) listing(pod mesh.WorkloadName) set[mesh.ServiceName] {
	if services := u.services.At(pod); services != nil {
		return *services
	}
	return set[mesh.ServiceName]{}
}

// set replaces the unselected pods of one service.
func (u *unselected) set(service mesh.ServiceName, pods []mesh.WorkloadName) {
	var before []mesh.WorkloadName
	if had := u.pods.At(service); had != nil {
		before = *had
	}
	if slices.Equal(before, pods) {
		return
	}
	index := u.services.Edit()
	for _, pod := range before {
		if services, ok := index.Get(pod); ok {
			if rest := services.With(nil, service); rest.Len() > 0 {
				index.Put(pod, &rest)
			} else {
				index.Drop(pod)
			}
		}
	}
	for _, pod := range pods {
		services := u.listing(pod).With(map[mesh.ServiceName]*struct{}{service: present})
		index.Put(pod, &services)
	}
	u.services = index.Map()
	if len(pods) == 0 {
		u.pods = u.pods.With(nil, service)
	} else {
		u.pods = u.pods.With(map[mesh.ServiceName]*[]mesh.WorkloadName{service: &pods})
	}
}
