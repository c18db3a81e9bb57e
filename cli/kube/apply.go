package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	release "k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// installer is who has written a field of what was installed.
const installer = installation.Manager

// order is that in which kinds are made; what is not in it comes between. What a webhook is asked about waits for it from then on.
var order = map[string]int{
	"Namespace": -3, "CustomResourceDefinition": -2, "ServiceAccount": -1, "DaemonSet": 1, "Deployment": 1, "HorizontalPodAutoscaler": 2,
	"MutatingWebhookConfiguration": 3, "ValidatingWebhookConfiguration": 3,
}

// Apply makes objects as YAML documents say, and keeps what others have written of them (server-side apply). Each is told of, with what became of it:
// created, configured or unchanged.
func (c *Client) Apply(ctx context.Context, documents []byte, each func(object, outcome string)) error {
	all, err := parse(documents)
	if err != nil {
		return err
	}
	return c.applyAll(ctx, all, each)
}

func (c *Client) applyAll(ctx context.Context, all []*unstructured.Unstructured, each func(object, outcome string)) error {
	for _, u := range all {
		outcome, err := c.applyOne(ctx, u)
		if err != nil {
			return c.explainApply(err, "apply "+nameOf(u))
		}
		each(nameOf(u), outcome)
	}
	return nil
}

// rejected reports whether the API server refused a write, because of RBAC, an admission policy or validation.
func rejected(err error) bool {
	// The quota plugin reports a missing quota for a priority class with status 500.
	return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) || err != nil && strings.Contains(err.Error(), refusedPriority)
}

func (c *Client) explainApply(err error, doing string) error {
	explained := c.server.Explain(err, doing)
	switch {
	case apierrors.IsInvalid(err) && strings.Contains(err.Error(), "immutable"):
		return hint.Wrap(explained, "Kubernetes cannot change this field in place; restore the earlier Helm value, or delete the object and run the command again")
	case rejected(err):
		return hint.Wrap(explained, "check the Helm values, your RBAC permissions and the cluster's admission policies; 'isthmus install -o yaml' prints the manifests")
	}
	return explained
}

// definedBy marks definitions of APIs that install has made.
const definedBy = "app.kubernetes.io/managed-by"

// InstallCRDs applies CRDs and waits until they are served. It leaves those that another tool manages, or has upgraded since.
// It succeeds if the API server rejects only CRDs that the control plane does not need, and returns
// those rejections. OpenShift, for example, lets only its own operator create the Gateway API's CRDs.
func (c *Client) InstallCRDs(ctx context.Context, documents []byte, each func(object, outcome string)) (rejections []error, err error) {
	all, err := parse(documents)
	if err != nil {
		return nil, err
	}
	var served []*unstructured.Unstructured
	for _, u := range all {
		before, err := c.live(ctx, u)
		if err != nil {
			return nil, err
		}
		outcome := "kept"
		if manages(before, u) {
			outcome, err = c.applyOne(ctx, labelled(u))
		}
		switch {
		case err == nil:
			each(nameOf(u), outcome)
			served = append(served, u)
		case rejected(err) && optional(u):
			each(nameOf(u), "rejected")
			rejections = append(rejections, err)
		default:
			return nil, c.explainApply(err, "define "+u.GetName())
		}
	}
	for _, u := range served {
		if err := c.awaitServed(ctx, u); err != nil {
			return nil, err
		}
	}
	return rejections, nil
}

// manages reports whether install creates or updates a CRD. before is nil if the CRD does not exist.
func manages(before, crd *unstructured.Unstructured) bool {
	return before == nil || before.GetLabels()[definedBy] == installer && !newer(before, crd)
}

// labelled marks a CRD as created by install.
func labelled(crd *unstructured.Unstructured) *unstructured.Unstructured {
	crd.SetLabels(labels.Merge(crd.GetLabels(), labels.Set{definedBy: installer}))
	return crd
}

// optional reports whether a CRD defines a kind that the control plane can do without.
func optional(crd *unstructured.Unstructured) bool {
	for _, k := range config.Kinds() {
		if crd.GetName() == k.Resource()+"."+k.Group && !k.IsGatewayAPI() {
			return false
		}
	}
	return true
}

// releases are the annotations and labels by which the authors of APIs say which release a definition is of.
var releases = []string{"gateway.networking.k8s.io/bundle-version", "multicluster.x-k8s.io/release-version"}

// newer tells whether a definition is of a later release than ours: it says so, or has a later version of the API.
func newer(there, ours *unstructured.Unstructured) bool {
	for _, key := range releases {
		a, errA := release.ParseSemantic(cmp.Or(there.GetAnnotations()[key], there.GetLabels()[key]))
		b, errB := release.ParseSemantic(cmp.Or(ours.GetAnnotations()[key], ours.GetLabels()[key]))
		if errA == nil && errB == nil {
			return b.LessThan(a)
		}
	}
	return version.CompareKubeAwareVersionStrings(latest(there), latest(ours)) > 0
}

// latest is the highest version of the API that a definition has.
func latest(definition *unstructured.Unstructured) string {
	all, _, _ := unstructured.NestedSlice(definition.Object, "spec", "versions")
	names := []string{""}
	for _, one := range all {
		if m, ok := one.(map[string]any); ok {
			names = append(names, fmt.Sprint(m["name"]))
		}
	}
	return slices.MaxFunc(names, version.CompareKubeAwareVersionStrings)
}

func (c *Client) awaitServed(ctx context.Context, u *unstructured.Unstructured) error {
	for {
		now, err := c.server.Dynamic.Resource(u.GroupVersionKind().GroupVersion().WithResource("customresourcedefinitions")).Get(ctx, u.GetName(), metav1.GetOptions{})
		if err != nil {
			return c.server.Explain(err, "get "+u.GetName())
		}
		conditions, _, _ := unstructured.NestedSlice(now.Object, "status", "conditions")
		for _, condition := range conditions {
			if m, ok := condition.(map[string]any); ok && m["type"] == "Established" && m["status"] == "True" {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return hint.Code(fmt.Errorf("the API server does not serve %s yet", u.GetName()), "timeout")
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func parse(documents []byte) ([]*unstructured.Unstructured, error) {
	var all []*unstructured.Unstructured
	var reader yamlstream.Reader
	for document := range yamlstream.Split(documents) {
		u := &unstructured.Unstructured{}
		text, err := reader.JSON(document)
		if err == nil {
			err = json.Unmarshal(text, &u.Object)
		}
		if err != nil {
			return nil, fmt.Errorf("read the manifests to install: %w", err)
		}
		if len(u.Object) > 0 {
			all = append(all, u)
		}
	}
	slices.SortStableFunc(all, func(a, b *unstructured.Unstructured) int { return cmp.Compare(order[a.GetKind()], order[b.GetKind()]) })
	return all, nil
}

func nameOf(u *unstructured.Unstructured) string {
	if u.GetNamespace() == "" {
		return u.GetKind() + " " + u.GetName()
	}
	return u.GetKind() + " " + u.GetNamespace() + "/" + u.GetName()
}

func (c *Client) applyOne(ctx context.Context, u *unstructured.Unstructured) (string, error) {
	api, err := c.locate(ctx, u)
	if err != nil {
		return "", err
	}
	before, err := api.Get(ctx, u.GetName(), metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return "", err
	}
	created := err != nil
	if !created {
		if err := keepReplicas(ctx, api, before, u); err != nil {
			return "", err
		}
	}
	after, err := api.Apply(ctx, u.GetName(), u, metav1.ApplyOptions{FieldManager: installer, Force: true})
	switch {
	case err != nil:
		return "", err
	case created:
		return "created", nil
	case after.GetResourceVersion() != before.GetResourceVersion():
		return "configured", nil
	}
	return "unchanged", nil
}

// keepReplicas hands a Deployment's replica count to another field manager when autoscaling is turned on. Server-side apply would
// otherwise reset the omitted field to 1 (https://kubernetes.io/docs/reference/using-api/server-side-apply/#transferring-ownership).
func keepReplicas(ctx context.Context, api dynamic.ResourceInterface, before, after *unstructured.Unstructured) error {
	replicas, _, _ := unstructured.NestedInt64(before.Object, "spec", "replicas")
	_, stated, _ := unstructured.NestedFieldNoCopy(after.Object, "spec", "replicas")
	owned := slices.ContainsFunc(before.GetManagedFields(), func(f metav1.ManagedFieldsEntry) bool {
		return f.Manager == installer && f.FieldsV1 != nil && strings.Contains(f.FieldsV1.String(), `"f:replicas"`)
	})
	if after.GetKind() != "Deployment" || stated || !owned {
		return nil
	}
	handover := referenceTo(before).object()
	handover.Object["spec"] = map[string]any{"replicas": replicas}
	_, err := api.Apply(ctx, handover.GetName(), handover, metav1.ApplyOptions{FieldManager: installer + "-handover", Force: true})
	return err
}
