package kube

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	release "k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// installer is who has written a field of what was installed.
const installer = "isthmus-install"

// order is that in which kinds are made; what is not in it comes between. What a webhook is asked about waits for it from then on.
var order = map[string]int{"Namespace": -3, "CustomResourceDefinition": -2, "ServiceAccount": -1, "Deployment": 1, "MutatingWebhookConfiguration": 2}

// Apply makes objects as YAML documents say, and keeps what others have written of them (server-side apply). Each is told of, with what became of it:
// created, configured or unchanged.
func (c *Client) Apply(ctx context.Context, documents []byte, each func(object, outcome string)) error {
	all, err := parse(documents)
	if err != nil {
		return err
	}
	for _, u := range all {
		outcome, err := c.applyOne(ctx, u)
		if err != nil {
			return explain(err, c.connection.Host, "apply "+nameOf(u))
		}
		each(nameOf(u), outcome)
	}
	return nil
}

// definedBy marks definitions of APIs that install has made.
const definedBy = "app.kubernetes.io/managed-by"

// Define makes the APIs that custom resource definitions describe, and waits until they are served. One that somebody else has defined stays as it
// is: Istio's may be newer there, and its owner's to change. So does one that was made here and has been upgraded since.
func (c *Client) Define(ctx context.Context, documents []byte, each func(object, outcome string)) error {
	all, err := parse(documents)
	if err != nil {
		return err
	}
	for _, u := range all {
		before, err := c.of(u).Get(ctx, u.GetName(), metav1.GetOptions{})
		if err == nil && (before.GetLabels()[definedBy] != installer || newer(before, u)) {
			each(nameOf(u), "kept")
			continue
		}
		labels := u.GetLabels()
		if labels == nil {
			labels = map[string]string{}
		}
		labels[definedBy] = installer
		u.SetLabels(labels)
		outcome, err := c.applyOne(ctx, u)
		if err != nil {
			return explain(err, c.connection.Host, "define "+u.GetName())
		}
		each(nameOf(u), outcome)
	}
	for _, u := range all {
		if err := c.awaitServed(ctx, u); err != nil {
			return err
		}
	}
	return nil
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
		now, err := c.of(u).Get(ctx, u.GetName(), metav1.GetOptions{})
		if err != nil {
			return explain(err, c.connection.Host, "get "+u.GetName())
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
	decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(documents), 4096)
	for {
		u := &unstructured.Unstructured{}
		if err := decoder.Decode(&u.Object); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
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

// of is where an object is kept.
func (c *Client) of(u *unstructured.Unstructured) dynamic.ResourceInterface {
	resource, _ := meta.UnsafeGuessKindToResource(u.GroupVersionKind())
	if u.GetNamespace() == "" {
		return c.dynamic.Resource(resource)
	}
	return c.dynamic.Resource(resource).Namespace(u.GetNamespace())
}

func (c *Client) applyOne(ctx context.Context, u *unstructured.Unstructured) (string, error) {
	before, err := c.of(u).Get(ctx, u.GetName(), metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return "", err
	}
	created := err != nil
	after, err := c.of(u).Apply(ctx, u.GetName(), u, metav1.ApplyOptions{FieldManager: installer, Force: true})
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

// AwaitControlPlane waits until the control plane that was installed serves. What it waits for is told when that changes.
func (c *Client) AwaitControlPlane(ctx context.Context, say func(string)) error {
	said := ""
	for {
		why, err := c.missing(ctx)
		if err == nil && why == "" {
			return nil
		}
		if err != nil && ctx.Err() == nil { // else what it waited for until then says more
			why = err.Error()
		}
		if why != said && why != "" {
			said = why
			say(why)
		}
		select {
		case <-ctx.Done():
			err := hint.Code(fmt.Errorf("the control plane is not ready yet: %s", said), "timeout")
			return hint.Wrapf(err, "see kubectl -n %s describe pods and kubectl -n %s logs deploy/isthmus-controlplane, or wait longer with --timeout", mesh.SystemNamespace, mesh.SystemNamespace)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// missing says what a control plane of the newest form still lacks; empty: nothing.
func (c *Client) missing(ctx context.Context) (string, error) {
	deployment := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": map[string]any{"name": "isthmus-controlplane", "namespace": mesh.SystemNamespace}}}
	d, err := c.of(deployment).Get(ctx, deployment.GetName(), metav1.GetOptions{})
	if err != nil {
		return "", explain(err, c.connection.Host, "get the control plane's status")
	}
	number := func(path ...string) int64 {
		n, _, _ := unstructured.NestedInt64(d.Object, path...)
		return n
	}
	wanted := number("spec", "replicas")
	if number("status", "observedGeneration") >= d.GetGeneration() && number("status", "updatedReplicas") == wanted && number("status", "availableReplicas") == wanted && number("status", "replicas") == wanted {
		name, _, err := c.leader(ctx)
		if err == nil && name == "" {
			return "waiting for leader election", nil
		}
		return "", err
	}
	pods, err := c.controlPlanes(ctx)
	if err != nil {
		return "", err
	}
	for i := range pods {
		if !ready(&pods[i]) {
			return "its pod is starting" + waiting(&pods[i]), nil
		}
	}
	return "waiting for its pod to be created", nil
}
