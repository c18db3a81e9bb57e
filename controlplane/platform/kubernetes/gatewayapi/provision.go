package gatewayapi

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"isthmus.dev/isthmus/mesh"
)

// application is the last write of a provisioned object.
type application struct {
	digest [sha256.Size]byte
	// versions are the object's before and after the write. Any other means that it may have been edited.
	versions [2]string
}

var (
	errTaken     = errors.New("it exists and does not belong to this Gateway; delete it, or rename the Gateway")
	errUnlisted  = errors.New("the provisioner cannot list this kind; check the ClusterRole isthmus-gateways")
	errUnmanaged = errors.New("is not in the Helm value gatewayAPI.namespaces; add it, or move the Gateway")
)

// applyAll applies one object of each kind. It stops at a rejection, and continues after other errors.
func (c *Provisioner) applyAll(ctx context.Context, kinds []managedKind, desired map[string]object, owner *unstructured.Unstructured) error {
	var failure error
	for _, p := range kinds {
		want := &unstructured.Unstructured{Object: desired[p.kind]}
		if err := c.apply(ctx, p.kind, want, owner); err != nil {
			failure = worse(failure, fmt.Errorf("apply %s %s/%s: %w", p.kind, want.GetNamespace(), want.GetName(), err))
			if !transient(err) {
				break
			}
		}
	}
	return failure
}

// transient reports whether a request failed without the API server or the controller rejecting it.
func transient(err error) bool {
	return !errors.Is(err, errTaken) && !errors.Is(err, errUnlisted) && !errors.Is(err, errUnmanaged) && !errors.Is(err, errNotAdopted) &&
		!apierrors.IsForbidden(err) && !apierrors.IsInvalid(err) && !apierrors.IsBadRequest(err)
}

// worse returns the first rejection, or else the first error.
func worse(first, second error) error {
	if first == nil || second != nil && transient(first) && !transient(second) {
		return second
	}
	return first
}

// apply creates or updates one object, unless it is unchanged since the last call.
func (c *Provisioner) apply(ctx context.Context, kind string, want, owner *unstructured.Unstructured) error {
	return c.applyAs(ctx, manager, kind, want, owner)
}

// applyAs is apply under a field manager. Under istiod's, it takes over what istiod has written for the owner.
func (c *Provisioner) applyAs(ctx context.Context, as, kind string, want, owner *unstructured.Unstructured) error {
	cached, w := c.cached(kind, want.GetNamespace(), want.GetName())
	if w == nil {
		return errUnlisted
	}
	sum := digest(want.Object)
	if found, ok := c.applied.Load(keyOf(kind, want)); ok && cached != nil {
		if last := found.(application); last.digest == sum && slices.Contains(last.versions[:], cached.GetResourceVersion()) {
			return nil
		}
	}
	api := c.client.Resource(w.Resource()).Namespace(want.GetNamespace())
	before, err := api.Get(ctx, want.GetName(), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		before = want
	case err != nil:
		return err
	case as == istioController && fromIstiod(before, owner):
		if _, err := api.Apply(ctx, want.GetName(), kept(before, want), metav1.ApplyOptions{FieldManager: keptManager, Force: true}); err != nil {
			return err
		}
	case !metav1.IsControlledBy(before, owner):
		return errTaken
	}
	after, err := api.Apply(ctx, want.GetName(), want, metav1.ApplyOptions{FieldManager: as, Force: true})
	if err == nil && kind == "Deployment" && after.GetGeneration() == 1 {
		// Nobody has scaled it yet: it is new, or this patch failed before.
		// Another manager owns the count, so that the next apply does not reset it.
		patch := fmt.Appendf(nil, `{"spec":{"replicas":%d}}`, c.config.Replicas)
		after, err = api.Patch(ctx, want.GetName(), types.MergePatchType, patch, metav1.PatchOptions{FieldManager: manager + "-initial"})
	}
	if err != nil {
		return err
	}
	c.applied.Store(keyOf(kind, want), application{sum, [2]string{before.GetResourceVersion(), after.GetResourceVersion()}})
	return nil
}

// remove deletes an object, unless another one has taken its name.
func (c *Provisioner) remove(ctx context.Context, resource schema.GroupVersionResource, u *unstructured.Unstructured) error {
	if u.GetDeletionTimestamp() != nil {
		return nil
	}
	only := metav1.NewPreconditionDeleteOptions(string(u.GetUID()))
	err := c.client.Resource(resource).Namespace(u.GetNamespace()).Delete(ctx, u.GetName(), *only)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete %s %s/%s: %w", u.GetKind(), u.GetNamespace(), u.GetName(), err)
	}
	return nil
}

// createClass creates a GatewayClass. Helm cannot, because the CRD may appear after the installation.
func (c *Provisioner) createClass(ctx context.Context, resource schema.GroupVersionResource, name string) error {
	class := &unstructured.Unstructured{Object: object{
		"apiVersion": resource.GroupVersion().String(), "kind": classKind, "metadata": object{"name": name},
		"spec": object{"controllerName": mesh.GatewayController, "description": "Ingress gateways of the Isthmus service mesh"},
	}}
	_, err := c.client.Resource(resource).Create(ctx, class, metav1.CreateOptions{FieldManager: manager})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("create GatewayClass %s: %w", name, err)
	}
	return nil
}
