package mcs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// sync writes the objects of one name. problem is why its import does not work, in a form that includes the fix.
func (c *Controller) sync(ctx context.Context, name mesh.ServiceName) (problem string, err error) {
	s := c.State.Snapshot()
	if !c.hasNamespace(name.Namespace) {
		c.releaseClusterIP(name)
		return "", nil
	}
	problem, err = c.syncImport(ctx, s, name)
	failure := (*c.omitted.Load())["Service "+name.String()]
	if errors.Is(err, errForeign) {
		problem = fmt.Sprintf("ServiceImport %s was not created by Isthmus, so it is left unchanged; delete it", name)
		failure, err = problem, nil
	}
	if export := c.exports.get(name); export != nil {
		_, failed := c.exports.update(ctx, export, func(e *mcsv1.ServiceExport) {
			conditions := exportConditions(s, name, failure)
			for _, kind := range []string{analyze.RoutesSkipped, analyze.PoliciesDiffer} {
				if len(conditions) > 0 && meta.FindStatusCondition(conditions, kind) == nil {
					meta.RemoveStatusCondition(&e.Status.Conditions, kind)
				}
			}
			for _, condition := range conditions {
				condition.ObservedGeneration = e.Generation
				meta.SetStatusCondition(&e.Status.Conditions, condition)
			}
		}, "status")
		if err == nil {
			err = failed
		}
	}
	return problem, err
}

func (c *Controller) syncImport(ctx context.Context, s *world.Snapshot, name mesh.ServiceName) (problem string, err error) {
	if s.Identity == nil && !c.Left {
		return "", nil // the state may be lost, and clients still use the imports' addresses
	}
	i, existing := s.Imports.At(name), c.imports.get(name)
	if existing != nil && c.owns(existing) && s.Identity != nil && slices.ContainsFunc(existing.Status.Clusters, func(of mcsv1.ClusterStatus) bool {
		return undecided(s, name, mesh.ClusterName(of.Cluster))
	}) {
		// An exporter that is merely down keeps its share.
		return "", c.syncSlices(ctx, existing, retainRemote(s, existing, c.slices.of(name)))
	}
	if i == nil {
		return "", c.removeImport(ctx, name)
	}
	ready, allocated := importCondition(s, i)
	if !allocated {
		return "", nil // follow queues the name again with its ports
	}
	if existing != nil && !c.owns(existing) {
		return "", errForeign
	}
	// The Service comes first, so that DNS never sees an import without an IP. It gets its owner when the import is in the cache.
	address, failure := c.syncService(ctx, existing, i)
	wanted, foreign := slicesOf(s, i), errors.Is(failure, errForeign)
	switch {
	case foreign:
		ready = condition("Ready", false, "DerivedServiceConflict", fmt.Sprintf("Service %s was not created by Isthmus, so the import has no IP; delete that Service", name.Derived()))
		wanted = nil // they would add endpoints to the user's Service
	case errors.Is(failure, errNoClusterIP):
		ready = condition("Ready", false, "ClusterIPsExhausted", failure.Error())
		wanted, failure = nil, nil
	case transient(failure):
		return "", failure
	case failure != nil:
		ready = condition("Ready", false, "Pending", failure.Error())
	}
	imported, err := c.imports.ensure(ctx, name, c.owns, func(o *mcsv1.ServiceImport) {
		editImport(o, i, s.Mesh.Stack())
		if failure == nil || foreign { // any other failure leaves the address as it is
			o.Spec.IPs = address
		}
	})
	if err == nil {
		err = c.syncSlices(ctx, imported, wanted)
	}
	if err != nil {
		return "", err
	}
	if _, err = c.imports.update(ctx, imported, func(o *mcsv1.ServiceImport) { editImportStatus(o, i, ready) }, "status"); err != nil {
		return "", err
	}
	if ready.Status != metav1.ConditionTrue {
		problem = ready.Message
	}
	if address != nil && len(s.Listed(name.Derived())) > 0 {
		err = c.removeForeignEndpoints(ctx, name.Derived())
	}
	if failure != nil && !foreign {
		err = failure
	}
	return problem, err
}

// owns reports whether the controller created a ServiceImport. A user may have removed the label, but not the dependents.
func (c *Controller) owns(o *mcsv1.ServiceImport) bool {
	name := mesh.ServiceName{Namespace: o.Namespace, Name: o.Name}
	return importOf(o) == name || slices.ContainsFunc(c.slices.of(name), func(s *discoveryv1.EndpointSlice) bool { return metav1.IsControlledBy(s, o) })
}

// syncService writes or removes the derived Service, and returns its IP. owner is nil if the ServiceImport does not exist yet.
func (c *Controller) syncService(ctx context.Context, owner *mcsv1.ServiceImport, i *mesh.Import) ([]string, error) {
	name := i.Service.Derived()
	if existing := c.services.get(name); existing != nil && (i.Resolution.Headless || existing.Spec.ClusterIP == corev1.ClusterIPNone) {
		if err := c.services.remove(ctx, existing); err != nil {
			return nil, err
		}
	}
	if i.Resolution.Headless {
		c.releaseClusterIP(i.Service)
		return nil, nil
	}
	if !c.takeClusterIP(ctx, i) {
		return nil, errNoClusterIP
	}
	ours := func(s *corev1.Service) bool {
		return importOf(s) == i.Service || owner != nil && metav1.IsControlledBy(s, owner)
	}
	service, err := c.services.ensure(ctx, name, ours, func(s *corev1.Service) {
		editService(s, owner, i, c.State.Snapshot().Mesh.Stack())
		if ip, ok := c.lastIP.Load(i.Service); ok && s.Spec.ClusterIP == "" {
			s.Spec.ClusterIP = ip.(string) // if it is taken, releaseClusterIP forgets it before the next attempt
		}
	})
	if err != nil {
		if !transient(err) && c.services.get(name) == nil {
			c.releaseClusterIP(i.Service)
		}
		return nil, err
	}
	c.lastIP.Store(i.Service, service.Spec.ClusterIP)
	return []string{service.Spec.ClusterIP}, nil
}

// removeImport deletes the slices itself, because the garbage collector discovers a new CRD only after a delay.
func (c *Controller) removeImport(ctx context.Context, name mesh.ServiceName) error {
	failures := []error{c.hold(ctx, name)}
	if existing := c.imports.get(name); existing != nil && c.owns(existing) && !transient(failures[0]) {
		failures = append(failures, c.imports.remove(ctx, existing))
	}
	for _, s := range c.slices.of(name) {
		if s.Labels[discoveryv1.LabelManagedBy] == mesh.SliceManager {
			failures = append(failures, c.slices.remove(ctx, s))
		}
	}
	return errors.Join(failures...)
}

// removeForeignEndpoints deletes what other controllers have added to a derived Service, because kube-proxy would use it. The
// Endpoints object goes first, or its mirror would come back.
func (c *Controller) removeForeignEndpoints(ctx context.Context, service mesh.ServiceName) error {
	err := c.Client.Resource(corev1.SchemeGroupVersion.WithResource("endpoints")).Namespace(service.Namespace).Delete(ctx, service.Name, metav1.DeleteOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete Endpoints %s: %w", service, err)
	}
	selector := fmt.Sprintf("%s=%s,%s!=%s", discoveryv1.LabelServiceName, service.Name, discoveryv1.LabelManagedBy, mesh.SliceManager)
	foreign, err := c.slices.api().Namespace(service.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return fmt.Errorf("list the EndpointSlices of Service %s: %w", service, err)
	}
	for i := range foreign.Items {
		if err := c.slices.remove(ctx, &foreign.Items[i]); err != nil {
			return err
		}
	}
	return nil
}
