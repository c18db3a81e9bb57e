package gatewayapi

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/internal/attach"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// application is the last write of a provisioned object.
type application struct {
	digest [sha256.Size]byte
	// versions are the object's before and after the write. Any other means that it may have been edited.
	versions [2]string
}

var (
	errTaken    = errors.New("it exists and does not belong to this Gateway; delete it, or rename the Gateway")
	errUnlisted = errors.New("the control plane cannot list this kind; check the ClusterRole isthmus-gateways")
)

// provision applies a Gateway's objects. It returns the addresses of its Service, or why there are none.
func (c *Controller) provision(ctx context.Context, gateway *unstructured.Unstructured, listeners []attach.ListenerStatus) ([]gatewayv1.GatewayStatusAddress, rule.Problem) {
	if c.Template.Replicas == 0 {
		return nil, trouble(gatewayv1.GatewayReasonNoResources, "provisioning is off; set the Helm value gatewayAPI.gateways=true")
	}
	desired, service := c.Template.objects(gateway, listeners), &unstructured.Unstructured{}
	for _, p := range provisioned {
		want := &unstructured.Unstructured{Object: desired[p.kind]}
		live, err := c.apply(ctx, p.kind, want, gateway)
		if err != nil {
			err = fmt.Errorf("apply %s %s/%s: %w", p.kind, want.GetNamespace(), want.GetName(), err)
			if !transient(err) {
				return nil, c.failed(err)
			}
			c.fail(err) // what exists keeps running, so the status does not change
		}
		if p.kind == "Service" && live != nil {
			service = live
		}
	}
	return addressesOf(service)
}

// transient reports whether a request failed without the API server or the controller rejecting it.
func transient(err error) bool {
	return !errors.Is(err, errTaken) && !errors.Is(err, errUnlisted) && !apierrors.IsForbidden(err) && !apierrors.IsInvalid(err) && !apierrors.IsBadRequest(err)
}

// failed reports a rejection in the Gateway's status. It is retried without slowing down the other objects.
func (c *Controller) failed(err error) rule.Problem {
	c.retry = true
	return trouble(gatewayv1.GatewayReasonNoResources, fmt.Sprintf("%.1000s", err))
}

// apply creates or updates one object, unless it is unchanged since the last call. It returns the object as far as it is known.
func (c *Controller) apply(ctx context.Context, kind string, want, gateway *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	w := c.watches[kind]
	if w == nil {
		return nil, errUnlisted
	}
	found, _, _ := w.GetStore().GetByKey(want.GetNamespace() + "/" + want.GetName())
	cached, _ := found.(*unstructured.Unstructured)
	sum := digest(want.Object)
	if cached != nil {
		if last := c.applied[cached.GetUID()]; last.digest == sum && slices.Contains(last.versions[:], cached.GetResourceVersion()) {
			return cached, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	api := c.Client.Resource(w.resource).Namespace(want.GetNamespace())
	before, err := api.Get(ctx, want.GetName(), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		before = want
	case err != nil:
		return cached, err
	case !metav1.IsControlledBy(before, gateway):
		return nil, errTaken
	}
	after, err := api.Apply(ctx, want.GetName(), want, metav1.ApplyOptions{FieldManager: manager, Force: true})
	if err == nil && kind == "Deployment" && after.GetGeneration() == 1 {
		// Nobody has scaled it yet: it is new, or this patch failed before.
		// Another manager owns the count, so that the next apply does not reset it.
		patch := fmt.Appendf(nil, `{"spec":{"replicas":%d}}`, c.Template.Replicas)
		after, err = api.Patch(ctx, want.GetName(), types.MergePatchType, patch, metav1.PatchOptions{FieldManager: manager + "-initial"})
	}
	if err != nil {
		return cached, err
	}
	c.applied[after.GetUID()] = application{sum, [2]string{before.GetResourceVersion(), after.GetResourceVersion()}}
	return after, nil
}

// addressesOf returns where clients reach a Gateway's Service.
func addressesOf(service *unstructured.Unstructured) (out []gatewayv1.GatewayStatusAddress, pending rule.Problem) {
	spec := field[corev1.ServiceSpec](service, "spec")
	add := func(kind gatewayv1.AddressType, value string) {
		if value != "" && len(out) < 16 { // the API's limit
			out = append(out, gatewayv1.GatewayStatusAddress{Type: &kind, Value: value})
		}
	}
	for _, ingress := range field[corev1.ServiceStatus](service, "status").LoadBalancer.Ingress {
		add(gatewayv1.IPAddressType, ingress.IP)
		add(gatewayv1.HostnameAddressType, ingress.Hostname)
	}
	if spec.Type != corev1.ServiceTypeLoadBalancer {
		add(gatewayv1.IPAddressType, spec.ClusterIP)
	}
	switch {
	case len(out) == 0:
		pending = trouble(gatewayv1.GatewayReasonAddressNotAssigned, "the Service has no address yet; without a load balancer controller, annotate the Gateway with "+annotationServiceType+": NodePort")
	case spec.LoadBalancerIP != "" && !slices.ContainsFunc(out, func(a gatewayv1.GatewayStatusAddress) bool { return a.Value == spec.LoadBalancerIP }):
		pending = trouble(gatewayv1.GatewayReasonAddressNotUsable, "the load balancer did not assign the requested address "+spec.LoadBalancerIP)
	}
	return out, pending
}

// removeUnused deletes the objects of Gateways that have moved to another controller's class. Kubernetes' garbage collector
// deletes those of deleted Gateways.
func (c *Controller) removeUnused(ctx context.Context, s *world.Snapshot) {
	gateways, _ := c.list(config.KindAPIGateway)
	foreign, applied := map[types.UID]bool{}, map[types.UID]application{}
	for _, u := range gateways {
		if o := compiled(s, config.KindAPIGateway, u); o != nil && s.GatewayAPI.Own(o.Name) == nil {
			// A class that is missing for a moment, as during a reinstallation, must not release the load balancer.
			controller := s.GatewayAPI.Classes.At(o.Gateway.Class)
			foreign[u.GetUID()] = controller != nil && *controller != mesh.GatewayController
		}
	}
	for _, p := range provisioned {
		all, _ := c.list(p.kind)
		for _, u := range all {
			applied[u.GetUID()] = c.applied[u.GetUID()]
			if owner := metav1.GetControllerOf(u); owner == nil || !foreign[owner.UID] || u.GetDeletionTimestamp() != nil {
				continue
			}
			deleting, cancel := context.WithTimeout(ctx, requestTimeout)
			err := c.Client.Resource(p.resource).Namespace(u.GetNamespace()).Delete(deleting, u.GetName(), metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: new(u.GetUID())}})
			if cancel(); err != nil && !apierrors.IsNotFound(err) {
				c.fail(fmt.Errorf("delete %s %s/%s: %w", p.kind, u.GetNamespace(), u.GetName(), err))
			}
		}
	}
	c.applied = applied
}
