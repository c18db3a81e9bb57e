package mcs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/mesh"
)

const (
	fieldManager = "isthmus-controlplane"
	// byImport indexes objects by importOf.
	byImport = "import"
)

// errForeign means that an object of a user has the name that the controller needs.
var errForeign = errors.New("the name is taken")

type object[T any] interface {
	*T
	metav1.Object
	runtime.Object
}

// resource is a typed cache and client for one kind. It uses the dynamic client, because the typed ones add 20 MB to the binary.
type resource[T any, P object[T]] struct {
	kind     schema.GroupVersionKind
	client   dynamic.Interface
	informer *reconcile.Informer
}

// newResource watches the objects that match a label selector, and calls changed for each change.
func newResource[T any, P object[T]](
	client dynamic.Interface, version schema.GroupVersion, kind, selector string, changed func(metav1.Object),
) *resource[T, P] {
	served := version.WithResource(strings.ToLower(kind) + "s")
	r := &resource[T, P]{kind: version.WithKind(kind), client: client}
	r.informer = reconcile.NewInformer(client, reconcile.Watch{
		Resource: served, Versions: crdVersions[version.Group], Selector: selector, ManagedFields: r.needsManagers(),
		Indexers: cache.Indexers{byImport: func(o any) ([]string, error) { return []string{importOf(o.(P)).String()}, nil }},
		Convert:  func(u *unstructured.Unstructured) (any, error) { return r.typed(u, nil) },
		Changed: func(old, now metav1.Object) {
			for _, o := range []metav1.Object{old, now} {
				if o != nil {
					changed(o)
				}
			}
		},
	})
	return r
}

func (r *resource[T, P]) api() dynamic.NamespaceableResourceInterface {
	return r.client.Resource(r.informer.Resource())
}

// needsManagers reports whether the kind's managed fields are read; see [isApplied].
func (r *resource[T, P]) needsManagers() bool { return r.kind.Kind == mcsv1.ServiceExportKindName }

// importOf returns the import that an object's label names.
func importOf(o metav1.Object) mesh.ServiceName {
	return mesh.ServiceName{Namespace: o.GetNamespace(), Name: o.GetLabels()[mesh.LabelImport]}
}

// typed converts the result of a request.
func (r *resource[T, P]) typed(u *unstructured.Unstructured, err error) (P, error) {
	if err != nil {
		return nil, err
	}
	if !r.needsManagers() {
		u.SetManagedFields(nil)
	}
	out := P(new(T))
	return out, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, out)
}

// get returns the cached object, which must not be changed, or nil.
func (r *resource[T, P]) get(name mesh.ServiceName) P {
	o, _, _ := r.informer.GetStore().GetByKey(cache.ObjectName(name).String())
	typed, _ := o.(P)
	return typed
}

// of returns the cached objects that are labelled as belonging to an import.
func (r *resource[T, P]) of(name mesh.ServiceName) (out []P) {
	all, _ := r.informer.GetIndexer().ByIndex(byImport, name.String()) // the index exists
	for _, o := range all {
		out = append(out, o.(P))
	}
	return out
}

func (r *resource[T, P]) names() (out []mesh.ServiceName) {
	for _, o := range r.informer.GetStore().List() {
		out = append(out, mesh.ServiceName{Namespace: o.(P).GetNamespace(), Name: o.(P).GetName()})
	}
	return out
}

// ensure creates or updates an object so that edit would not change it. If it exists but is not cached, ours decides whether it
// may be updated; else the error is errForeign.
func (r *resource[T, P]) ensure(ctx context.Context, name mesh.ServiceName, ours func(P) bool, edit func(P)) (P, error) {
	existing := r.get(name)
	if existing == nil {
		fresh := P(new(T))
		fresh.SetNamespace(name.Namespace)
		fresh.SetName(name.Name)
		edit(fresh)
		created, err := r.write("create", fresh, func(u *unstructured.Unstructured) (*unstructured.Unstructured, error) {
			return r.api().Namespace(name.Namespace).Create(ctx, u, metav1.CreateOptions{FieldManager: fieldManager})
		})
		if !apierrors.IsAlreadyExists(err) {
			return created, err
		}
		if existing, err = r.typed(r.api().Namespace(name.Namespace).Get(ctx, name.Name, metav1.GetOptions{})); err != nil {
			return nil, fmt.Errorf("read %s %s: %w", r.kind.Kind, name, err)
		}
	}
	if !ours(existing) {
		return nil, errForeign
	}
	return r.update(ctx, existing, edit)
}

// update writes what edit changes in an object, or in its subresource.
func (r *resource[T, P]) update(ctx context.Context, existing P, edit func(P), subresource ...string) (P, error) {
	next := existing.DeepCopyObject().(P)
	if edit(next); equality.Semantic.DeepEqual(existing, next) {
		return existing, nil
	}
	return r.write("update", next, func(u *unstructured.Unstructured) (*unstructured.Unstructured, error) {
		return r.api().Namespace(next.GetNamespace()).Update(ctx, u, metav1.UpdateOptions{FieldManager: fieldManager}, subresource...)
	})
}

func (r *resource[T, P]) write(verb string, o P, send func(*unstructured.Unstructured) (*unstructured.Unstructured, error)) (P, error) {
	o.GetObjectKind().SetGroupVersionKind(r.informer.Resource().GroupVersion().WithKind(r.kind.Kind))
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	var written P
	if err == nil {
		written, err = r.typed(send(&unstructured.Unstructured{Object: fields}))
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s %s/%s: %w", verb, r.kind.Kind, o.GetNamespace(), o.GetName(), err)
	}
	return written, nil
}

// remove deletes an object, unless another one has taken its name.
func (r *resource[T, P]) remove(ctx context.Context, o metav1.Object) error {
	err := r.api().Namespace(o.GetNamespace()).Delete(ctx, o.GetName(), *metav1.NewPreconditionDeleteOptions(string(o.GetUID())))
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete %s %s/%s: %w", r.kind.Kind, o.GetNamespace(), o.GetName(), err)
	}
	return nil
}
