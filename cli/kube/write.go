package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// writer is who has written a field that a command has changed.
const writer = "isthmus"

// Write makes changes of objects, with the rights of the client's account. All are tried before the first is made: an API server has no
// transactions.
func (c *Client) Write(ctx context.Context, changes []*adminpb.Write) error {
	for _, dry := range [][]string{{metav1.DryRunAll}, nil} {
		for _, change := range changes {
			if err := c.write(ctx, change, dry); err != nil {
				return c.explainWrite(err, change)
			}
		}
	}
	return nil
}

func (c *Client) explainWrite(err error, w *adminpb.Write) error {
	name := mesh.ObjectName{Kind: w.GetKind(), Namespace: w.GetNamespace(), Name: w.GetName()}
	switch {
	case apierrors.IsConflict(err), apierrors.IsAlreadyExists(err):
		return hint.Wrap(hint.Code(fmt.Errorf("write %s: the object was modified concurrently: %w", name, err), "conflict"), "review the current object, then retry")
	case apierrors.IsForbidden(err):
		return hint.Wrapf(hint.Code(fmt.Errorf("write %s: %w", name, err), "not_allowed"), "you need RBAC permission to modify %s objects in namespace %s", name.Kind, name.Namespace)
	}
	return c.server.Explain(err, "write "+name.String())
}

func (c *Client) write(ctx context.Context, w *adminpb.Write, dry []string) error {
	resource, err := registry.ResourceOf(w.GetKind())
	if err != nil {
		return err
	}
	of := c.server.Dynamic.Resource(resource).Namespace(w.GetNamespace())
	if len(w.GetJson()) == 0 {
		o := metav1.DeleteOptions{DryRun: dry}
		if w.GetExpect() > 0 {
			version := strconv.FormatInt(w.GetExpect(), 10)
			o.Preconditions = &metav1.Preconditions{ResourceVersion: &version}
		}
		return of.Delete(ctx, w.GetName(), o)
	}
	u := &unstructured.Unstructured{}
	if err := json.Unmarshal(w.GetJson(), &u.Object); err != nil {
		return fmt.Errorf("read the objects to write: %w", err)
	}
	u.SetAPIVersion(resource.GroupVersion().String()) // people write older ones, which say the same in the same fields
	if w.GetExpect() != config.Absent {
		now, err := of.Get(ctx, w.GetName(), metav1.GetOptions{})
		if err == nil {
			if w.GetExpect() != config.AnyVersion {
				now.SetResourceVersion(strconv.FormatInt(w.GetExpect(), 10))
			}
			_, err = of.Update(ctx, replaced(now, u), metav1.UpdateOptions{FieldManager: writer, DryRun: dry})
			return err
		} else if !apierrors.IsNotFound(err) || w.GetExpect() != config.AnyVersion {
			return err
		}
	}
	_, err = of.Create(ctx, u, metav1.CreateOptions{FieldManager: writer, DryRun: dry})
	return err
}

// replaced is an object with what a document says of it, and nothing else: what was left out of the document is gone, whoever wrote it. Labels and
// annotations of others stay, and of a Service what the API server has filled in.
func replaced(now, document *unstructured.Unstructured) *unstructured.Unstructured {
	out := now.DeepCopy()
	spec, _, _ := unstructured.NestedMap(document.Object, "spec")
	if document.GetKind() == config.KindService {
		old, _, _ := unstructured.NestedMap(now.Object, "spec")
		maps.Copy(old, spec)
		spec = old
	}
	out.Object["spec"] = spec
	with := func(there, more map[string]string) map[string]string {
		all := maps.Clone(there)
		if all == nil {
			return more
		}
		maps.Copy(all, more)
		return all
	}
	out.SetLabels(with(now.GetLabels(), document.GetLabels()))
	out.SetAnnotations(with(now.GetAnnotations(), document.GetAnnotations()))
	return out
}
