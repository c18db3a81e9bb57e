package kube

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Remove deletes objects that documents name, the last made first, and waits until they are gone. Each is told of that was there.
func (c *Client) Remove(ctx context.Context, documents []byte, each func(object string)) error {
	all, err := parse(documents)
	if err != nil {
		return err
	}
	slices.Reverse(all)
	foreground := metav1.DeletePropagationForeground
	var gone []*unstructured.Unstructured
	for _, u := range all {
		err := c.of(u).Delete(ctx, u.GetName(), metav1.DeleteOptions{PropagationPolicy: &foreground})
		if apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return explain(err, c.connection.Host, "delete "+nameOf(u))
		}
		each(nameOf(u))
		gone = append(gone, u)
	}
	return c.awaitGone(ctx, gone...)
}

// awaitGone waits until objects that are deleted do not exist any more.
func (c *Client) awaitGone(ctx context.Context, all ...*unstructured.Unstructured) error {
	for len(all) > 0 {
		u := all[0]
		_, err := c.of(u).Get(ctx, u.GetName(), metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			all = all[1:]
			continue
		} else if err != nil {
			return explain(err, c.connection.Host, "wait for the deletion of "+nameOf(u))
		}
		select {
		case <-ctx.Done():
			return hint.Code(fmt.Errorf("%s is not deleted yet", nameOf(u)), "timeout")
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}

// Purge deletes what a control plane has written by itself: its state, with the namespace that it is in, and by whom sidecars know it. The
// definitions of APIs go as well that were installed and that nobody uses.
func (c *Client) Purge(ctx context.Context, each func(object string)) error {
	if err := c.undefine(ctx, each); err != nil {
		return err
	}
	maps := c.dynamic.Resource(corev1.SchemeGroupVersion.WithResource("configmaps"))
	all, err := maps.List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/managed-by=" + manager})
	if err != nil {
		return explain(err, c.connection.Host, "list ConfigMaps")
	}
	for i := range all.Items {
		u := &all.Items[i]
		if err := maps.Namespace(u.GetNamespace()).Delete(ctx, u.GetName(), metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return explain(err, c.connection.Host, "delete "+nameOf(u))
		}
		each(nameOf(u))
	}
	return c.Remove(ctx, []byte("apiVersion: v1\nkind: Namespace\nmetadata: {name: "+mesh.SystemNamespace+"}"), each)
}

// undefine deletes the definitions that install has made, but for those of which there are objects: they would go with them.
func (c *Client) undefine(ctx context.Context, each func(object string)) error {
	definitions := c.dynamic.Resource(schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"})
	all, err := definitions.List(ctx, metav1.ListOptions{LabelSelector: definedBy + "=" + installer})
	if err != nil {
		return explain(err, c.connection.Host, "list CRDs")
	}
	var gone []*unstructured.Unstructured
	for i := range all.Items {
		u := &all.Items[i]
		group, _, _ := unstructured.NestedString(u.Object, "spec", "group")
		plural, _, _ := unstructured.NestedString(u.Object, "spec", "names", "plural")
		stored, _, _ := unstructured.NestedStringSlice(u.Object, "status", "storedVersions")
		if len(stored) > 0 {
			used, err := c.dynamic.Resource(schema.GroupVersionResource{Group: group, Version: stored[len(stored)-1], Resource: plural}).List(ctx, metav1.ListOptions{Limit: 1})
			if err != nil && !apierrors.IsNotFound(err) {
				return explain(err, c.connection.Host, "list the objects of "+u.GetName())
			} else if err == nil && len(used.Items) > 0 {
				continue
			}
		}
		if err := definitions.Delete(ctx, u.GetName(), metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return explain(err, c.connection.Host, "delete "+nameOf(u))
		}
		each(nameOf(u))
		gone = append(gone, u)
	}
	return c.awaitGone(ctx, gone...)
}
