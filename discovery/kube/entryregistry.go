package kube

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// EntryRegistry is a [Registry] that also writes WorkloadEntries, with the client's own account, for enrolled machines.
type EntryRegistry struct{ Registry }

// EntryRegistry is that of the client's cluster.
func (c *Client) EntryRegistry() EntryRegistry { return EntryRegistry{c.Registry()} }

// writeAttempts limits how often a write is repeated after another writer, such as that of the status, came first.
const writeAttempts = 5

// Commit writes or deletes WorkloadEntries, and returns their new versions. It makes no change if one is of another kind. Several
// changes are tried as a dry run first, because an API server has no transactions.
func (r EntryRegistry) Commit(ctx context.Context, changes ...config.Change) ([]int64, error) {
	for _, c := range changes {
		if c.Name.Kind != config.KindWorkloadEntry {
			err := hint.Code(fmt.Errorf("cannot write %s: on Kubernetes, a machine can register only WorkloadEntries", c.Name), "read_only")
			return nil, hint.Wrapf(err, "apply the %s with kubectl, then try again", c.Name.Kind)
		}
	}
	if len(changes) > 1 {
		for _, c := range changes {
			if _, err := r.change(ctx, c, []string{metav1.DryRunAll}); err != nil && !errors.Is(err, config.ErrNotFound) {
				return nil, err
			}
		}
	}
	versions := make([]int64, len(changes))
	for i, c := range changes {
		var err error
		if versions[i], err = r.change(ctx, c, nil); err == nil || errors.Is(err, config.ErrNotFound) {
			continue
		} else if i > 0 {
			err = fmt.Errorf("%w (the changes up to %s were made)", err, changes[i-1].Name)
		}
		return nil, err
	}
	return versions, nil
}

// Delete removes one WorkloadEntry; config.ErrNotFound if there is none.
func (r EntryRegistry) Delete(ctx context.Context, name mesh.ObjectName, expect int64) error {
	if _, err := r.Get(ctx, name); err != nil {
		return err
	}
	_, err := r.Commit(ctx, config.Change{Name: name, Expect: expect})
	return err
}

// change makes one change. Deleting an entry that does not exist gives config.ErrNotFound.
func (r EntryRegistry) change(ctx context.Context, c config.Change, dry []string) (version int64, err error) {
	resource, err := ResourceOf(c.Name.Kind)
	if err != nil {
		return 0, err
	}
	entries := r.client.server.Dynamic.Resource(resource).Namespace(c.Name.Namespace)
	for range writeAttempts {
		var now *unstructured.Unstructured
		var have int64
		if now, err = entries.Get(ctx, c.Name.Name, metav1.GetOptions{}); err == nil {
			have = versionOf(now)
		} else if now = nil; !apierrors.IsNotFound(err) {
			break
		}
		switch {
		case c.Expect != config.AnyVersion && c.Expect != have:
			return 0, &config.ConflictError{Object: c.Name, Want: c.Expect, Have: have}
		case c.JSON == nil && now == nil:
			return 0, fmt.Errorf("%s: %w", c.Name, config.ErrNotFound)
		}
		version, err = writeEntry(ctx, entries, resource.GroupVersion().String(), now, c, dry)
		if raced := apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || now != nil && apierrors.IsNotFound(err); !raced {
			break
		}
	}
	return version, r.explainEntry(err, c.Name)
}

// writeEntry replaces now, which is nil if there is no such entry. Only the spec, labels and annotations come from the change.
func writeEntry(ctx context.Context, entries dynamic.ResourceInterface, apiVersion string, now *unstructured.Unstructured, c config.Change, dry []string) (int64, error) {
	if c.JSON == nil {
		return 0, entries.Delete(ctx, c.Name.Name, metav1.DeleteOptions{DryRun: dry, Preconditions: &metav1.Preconditions{ResourceVersion: new(now.GetResourceVersion())}})
	}
	document, next := &unstructured.Unstructured{}, now
	err := document.UnmarshalJSON(c.JSON)
	if err != nil {
		return 0, err
	}
	if now == nil {
		next = &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": apiVersion, "kind": c.Name.Kind, "metadata": map[string]any{"namespace": c.Name.Namespace, "name": c.Name.Name},
		}}
	}
	next.Object["spec"] = document.Object["spec"]
	next.SetLabels(document.GetLabels())
	next.SetAnnotations(document.GetAnnotations())
	if now == nil {
		next, err = entries.Create(ctx, next, metav1.CreateOptions{FieldManager: FieldManager, DryRun: dry})
	} else {
		next, err = entries.Update(ctx, next, metav1.UpdateOptions{FieldManager: FieldManager, DryRun: dry})
	}
	if err != nil {
		return 0, err
	}
	return versionOf(next), nil
}

func (r EntryRegistry) explainEntry(err error, name mesh.ObjectName) error {
	status, _ := errors.AsType[*apierrors.StatusError](err)
	switch {
	case err == nil:
		return nil
	case apierrors.IsNotFound(err) && status != nil && status.ErrStatus.Details != nil && status.ErrStatus.Details.Kind == "namespaces":
		return hint.Wrapf(hint.Code(fmt.Errorf("write %s: namespace %s does not exist", name, name.Namespace), "not_found"), "kubectl create namespace %s", name.Namespace)
	case apierrors.IsNotFound(err):
		return hint.Wrap(hint.Code(fmt.Errorf("write %s: the cluster has no CRD for WorkloadEntries", name), "not_found"), "isthmus install --crds-only")
	case apierrors.IsForbidden(err):
		return hint.Wrap(hint.Code(fmt.Errorf("write %s: %w", name, err), "not_allowed"), "if the control plane lacks the RBAC permission, "+EnableMachines)
	}
	return r.client.server.Explain(err, "write "+name.String())
}
