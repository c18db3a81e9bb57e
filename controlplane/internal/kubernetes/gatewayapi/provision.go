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
	errTaken    = errors.New("it exists and does not belong to this Gateway; delete it, or rename the Gateway")
	errUnlisted = errors.New("the provisioner cannot list this kind; check the ClusterRole isthmus-gateways")
)

// applyAll applies one object of each kind. It returns the first rejection, and has other errors retried.
func (c *Provisioner) applyAll(ctx context.Context, kinds []managedKind, desired map[string]object, owner *unstructured.Unstructured) error {
	for _, p := range kinds {
		want := &unstructured.Unstructured{Object: desired[p.kind]}
		if err := c.apply(ctx, p.kind, want, owner); err != nil {
			err = fmt.Errorf("apply %s %s/%s: %w", p.kind, want.GetNamespace(), want.GetName(), err)
			if !transient(err) {
				return err
			}
			c.fail(err) // what exists keeps running, so the status does not change
		}
	}
	return nil
}

// transient reports whether a request failed without the API server or the controller rejecting it.
func transient(err error) bool {
	return !errors.Is(err, errTaken) && !errors.Is(err, errUnlisted) && !apierrors.IsForbidden(err) && !apierrors.IsInvalid(err) && !apierrors.IsBadRequest(err)
}

// apply creates or updates one object, unless it is unchanged since the last call.
func (c *Provisioner) apply(ctx context.Context, kind string, want, owner *unstructured.Unstructured) error {
	cached, w := c.cached(kind, want.GetNamespace(), want.GetName())
	if w == nil {
		return errUnlisted
	}
	sum := digest(want.Object)
	if cached != nil {
		if last := c.applied[cached.GetUID()]; last.digest == sum && slices.Contains(last.versions[:], cached.GetResourceVersion()) {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	api := c.client.Resource(w.resource).Namespace(want.GetNamespace())
	before, err := api.Get(ctx, want.GetName(), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		before = want
	case err != nil:
		return err
	case !metav1.IsControlledBy(before, owner):
		return errTaken
	}
	after, err := api.Apply(ctx, want.GetName(), want, metav1.ApplyOptions{FieldManager: manager, Force: true})
	if err == nil && kind == "Deployment" && after.GetGeneration() == 1 {
		// Nobody has scaled it yet: it is new, or this patch failed before.
		// Another manager owns the count, so that the next apply does not reset it.
		patch := fmt.Appendf(nil, `{"spec":{"replicas":%d}}`, c.config.Replicas)
		after, err = api.Patch(ctx, want.GetName(), types.MergePatchType, patch, metav1.PatchOptions{FieldManager: manager + "-initial"})
	}
	if err != nil {
		return err
	}
	c.applied[after.GetUID()] = application{sum, [2]string{before.GetResourceVersion(), after.GetResourceVersion()}}
	return nil
}

// removeUnless deletes the objects of a kind that are not to be kept.
func (c *Provisioner) removeUnless(ctx context.Context, kind managedKind, keep func(*unstructured.Unstructured) bool) {
	all, _ := c.list(kind.kind)
	for _, u := range all {
		if keep(u) || u.GetDeletionTimestamp() != nil {
			continue
		}
		deleting, cancel := context.WithTimeout(ctx, requestTimeout)
		only := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: new(u.GetUID())}}
		err := c.client.Resource(kind.resource).Namespace(u.GetNamespace()).Delete(deleting, u.GetName(), only)
		cancel()
		if err != nil && !apierrors.IsNotFound(err) {
			c.fail(fmt.Errorf("delete %s %s/%s: %w", kind.kind, u.GetNamespace(), u.GetName(), err))
		}
	}
}

// forgetDeleted drops the record of the objects that no longer exist.
func (c *Provisioner) forgetDeleted() {
	applied := map[types.UID]application{}
	for _, p := range slices.Concat(provisioned, secretAccess) {
		all, _ := c.list(p.kind)
		for _, u := range all {
			applied[u.GetUID()] = c.applied[u.GetUID()]
		}
	}
	c.applied = applied
}

// ensureClass creates the default GatewayClass. Helm cannot, because the CRD may appear after the installation.
func (c *Provisioner) ensureClass(ctx context.Context) {
	if _, ok := c.list(classKind); !ok {
		return
	}
	w := c.watches[scope{kind: classKind}]
	if _, exists, _ := w.GetStore().GetByKey(mesh.DefaultGatewayClass); exists {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	class := &unstructured.Unstructured{Object: object{
		"apiVersion": w.resource.GroupVersion().String(), "kind": classKind, "metadata": object{"name": mesh.DefaultGatewayClass},
		"spec": object{"controllerName": mesh.GatewayController, "description": "Ingress gateways of the Isthmus service mesh"},
	}}
	if _, err := c.client.Resource(w.resource).Create(ctx, class, metav1.CreateOptions{FieldManager: manager}); err != nil && !apierrors.IsAlreadyExists(err) {
		c.fail(fmt.Errorf("create GatewayClass %s: %w", mesh.DefaultGatewayClass, err))
	}
}
