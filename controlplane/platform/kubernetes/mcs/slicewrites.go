package mcs

import (
	"cmp"
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/mesh"
)

// annotationMoving marks a slice that takes over a backend from another. Cilium drops a backend that leaves one slice even if
// another lists it, until that one is written again. Removing the mark is that write, and a new leader can finish it.
const annotationMoving = "isthmus.dev/moving-endpoints"

// backend is what a data plane sends connections to.
type backend struct {
	address  string
	protocol corev1.Protocol
	port     int32
}

func (want slice) backends() map[backend]bool {
	out := map[backend]bool{}
	for _, e := range want.endpoints {
		for _, address := range e.Addresses {
			for _, p := range want.ports {
				out[backend{address, value(p.Protocol), value(p.Port)}] = true
			}
		}
	}
	return out
}

// moving returns the names of the wanted slices that list a backend which leaves another slice.
func moving(live []*discoveryv1.EndpointSlice, wanted []slice) map[string]bool {
	listed, leaving, out := map[string]map[backend]bool{}, map[backend]bool{}, map[string]bool{}
	for _, want := range wanted {
		listed[want.name] = want.backends()
	}
	for _, s := range live {
		had := contentOf(s).backends()
		maps.DeleteFunc(had, func(b backend, _ bool) bool { return listed[s.Name][b] })
		maps.Copy(leaving, had)
	}
	for name, backends := range listed {
		for b := range leaving {
			out[name] = out[name] || backends[b]
		}
	}
	return out
}

// syncSlices writes the wanted EndpointSlices of an import, and deletes its others. Slices that gain backends or have ready
// ones go first, so that no port is without a ready endpoint between the writes of a failover.
func (c *Controller) syncSlices(ctx context.Context, owner *mcsv1.ServiceImport, wanted []slice) error {
	live := c.slices.of(mesh.ServiceName{Namespace: owner.Namespace, Name: owner.Name})
	moves, order := moving(live, wanted), map[string]int{}
	for _, want := range wanted {
		order[want.name] = 0
		if !want.hasReady() {
			order[want.name] = 2
		}
		if !moves[want.name] {
			order[want.name]++
		}
	}
	slices.SortStableFunc(wanted, func(a, b slice) int { return cmp.Compare(order[a.name], order[b.name]) })
	var marked []*discoveryv1.EndpointSlice
	for _, want := range wanted {
		name, ours := mesh.ServiceName{Namespace: owner.Namespace, Name: want.name}, func(*discoveryv1.EndpointSlice) bool { return true }
		written, err := c.slices.ensure(ctx, name, ours, func(s *discoveryv1.EndpointSlice) {
			want.edit(s, owner)
			if moves[want.name] {
				metav1.SetMetaDataAnnotation(&s.ObjectMeta, annotationMoving, "true")
			}
		})
		if err != nil {
			return err
		}
		if metav1.HasAnnotation(written.ObjectMeta, annotationMoving) {
			marked = append(marked, written)
		}
	}
	for _, s := range live {
		if _, keep := order[s.Name]; !keep {
			if err := c.slices.remove(ctx, s); err != nil {
				return err
			}
		}
	}
	for _, s := range marked {
		if _, err := c.slices.update(ctx, s, func(s *discoveryv1.EndpointSlice) { delete(s.Annotations, annotationMoving) }); err != nil {
			return err
		}
	}
	return nil
}
