package kube

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// The inventory lists the objects that Install applied, so that a later release or other values can delete them.
const inventoryName, inventoryKey = "isthmus-inventory", "objects.json"

func inventoryObject() *unstructured.Unstructured {
	u := reference{"v1", "ConfigMap", mesh.SystemNamespace, inventoryName}.object()
	u.SetLabels(map[string]string{"app.kubernetes.io/name": "isthmus"})
	return u
}

// holdsUserData reports whether deleting an object would delete other objects. Only Purge deletes those.
func holdsUserData(u *unstructured.Unstructured) bool {
	return u.GetKind() == "Namespace" || u.GetKind() == "CustomResourceDefinition"
}

// Install is [Client.Apply] for the objects of an installation. It adds them to the inventory before it creates them, so that an
// interrupted run leaves nothing unrecorded.
func (c *Client) Install(ctx context.Context, documents []byte, each func(object, outcome string)) error {
	all, err := parse(documents)
	if err != nil {
		return err
	}
	namespaces := 0
	for namespaces < len(all) && all[namespaces].GetKind() == "Namespace" {
		namespaces++
	}
	if err := c.applyAll(ctx, all[:namespaces], each); err != nil {
		return err
	}
	stale, err := c.staleObjects(ctx, all)
	if err != nil {
		return err
	}
	if err := c.writeInventory(ctx, slices.Concat(all, stale)); err != nil {
		return err
	}
	return c.applyAll(ctx, all[namespaces:], each)
}

// Prune deletes the objects that an earlier Install applied and that are not in documents.
func (c *Client) Prune(ctx context.Context, documents []byte, each func(object string)) error {
	all, err := parse(documents)
	if err != nil {
		return err
	}
	stale, err := c.staleObjects(ctx, all)
	if err != nil {
		return err
	}
	if err := c.removeAll(ctx, stale, each); err != nil {
		return err
	}
	return c.writeInventory(ctx, all)
}

// Uninstall deletes the objects in documents, in the inventory and in the Helm release, except namespaces and CRDs.
func (c *Client) Uninstall(ctx context.Context, documents []byte, each func(object string)) error {
	released, err := c.helmManifest(ctx)
	if err != nil {
		return err
	}
	all, err := parse(slices.Concat(documents, []byte("\n---\n"), released))
	if err != nil {
		return err
	}
	stale, err := c.staleObjects(ctx, all)
	if err != nil {
		return err
	}
	if err := c.removeAll(ctx, slices.DeleteFunc(slices.Concat(all, stale), holdsUserData), each); err != nil {
		return err
	}
	return c.removeAll(ctx, []*unstructured.Unstructured{inventoryObject()}, each) // last, so that an interrupted run can be repeated
}

// staleObjects returns the inventory's objects that are not among wanted. The inventory alone is no reason to delete an object: the object
// must also have been applied by Install.
func (c *Client) staleObjects(ctx context.Context, wanted []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
	data, err := c.ConfigMap(ctx, mesh.SystemNamespace, inventoryName)
	if err != nil || data[inventoryKey] == "" {
		return nil, err
	}
	var recorded []reference
	if err := json.Unmarshal([]byte(data[inventoryKey]), &recorded); err != nil {
		return nil, hint.Wrap(fmt.Errorf("read ConfigMap %s/%s: %w", mesh.SystemNamespace, inventoryName, err), "delete the ConfigMap; isthmus upgrade recreates it")
	}
	var stale []*unstructured.Unstructured
	for _, r := range recorded {
		u := r.object()
		if holdsUserData(u) || slices.ContainsFunc(wanted, func(w *unstructured.Unstructured) bool { return r.same(referenceTo(w)) }) {
			continue
		}
		found, err := c.live(ctx, u)
		if err != nil {
			return nil, err
		}
		if found != nil && slices.ContainsFunc(found.GetManagedFields(), func(f metav1.ManagedFieldsEntry) bool { return f.Manager == installer }) {
			stale = append(stale, u)
		}
	}
	return stale, nil
}

func (c *Client) writeInventory(ctx context.Context, objects []*unstructured.Unstructured) error {
	var references []reference
	for _, u := range objects {
		references = append(references, referenceTo(u))
	}
	text, err := json.Marshal(references)
	if err != nil {
		return err
	}
	inventory := inventoryObject()
	inventory.Object["data"] = map[string]any{inventoryKey: string(text)}
	return c.applyAll(ctx, []*unstructured.Unstructured{inventory}, func(_, _ string) {})
}

// maxHelmRelease limits the size of a decompressed Helm release, in bytes.
const maxHelmRelease = 64 << 20

// helmManifest returns the objects of the Helm release that owns the control plane, or nil. Helm stores each revision in a Secret,
// as base64 of gzipped JSON.
func (c *Client) helmManifest(ctx context.Context) ([]byte, error) {
	release, err := c.HelmRelease(ctx)
	if err != nil || release == "" {
		return nil, err
	}
	deployment, err := c.live(ctx, controlPlaneDeployment().object())
	if deployment == nil {
		return nil, err
	}
	var revisions corev1.SecretList
	options := &metav1.ListOptions{LabelSelector: "owner=helm,status!=superseded,name=" + release}
	storage := cmp.Or(deployment.GetLabels()[installation.FluxNamespace], mesh.SystemNamespace)
	if err := c.server.Core().Get().Namespace(storage).Resource("secrets").VersionedParams(options, metav1.ParameterCodec).Do(ctx).Into(&revisions); err != nil {
		return nil, c.server.Explain(err, "read Helm release "+release)
	}
	var documents []byte
	for _, secret := range revisions.Items {
		var revision struct{ Manifest string }
		unzipped, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(secret.Data["release"])))
		if err == nil {
			err = json.NewDecoder(io.LimitReader(unzipped, maxHelmRelease)).Decode(&revision)
		}
		if err != nil {
			return nil, hint.Wrapf(fmt.Errorf("read Secret %s/%s: %w", secret.Namespace, secret.Name, err), "run helm uninstall %s -n %s", release, storage)
		}
		documents = append(documents, "\n---\n"+revision.Manifest...)
	}
	return documents, nil
}

// HelmRelease returns the name of the Helm release that owns the control plane, or "".
func (c *Client) HelmRelease(ctx context.Context) (string, error) {
	deployment, err := c.live(ctx, controlPlaneDeployment().object())
	if deployment == nil {
		return "", err
	}
	return deployment.GetAnnotations()["meta.helm.sh/release-name"], nil
}
