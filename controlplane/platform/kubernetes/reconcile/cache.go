package reconcile

import (
	"context"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
)

// DiscoverEvery is the pause between two attempts to find a resource that is not served.
const DiscoverEvery = 5 * time.Second

// discoverer is a client that caches API discovery, as that of package kube does. An absent CRD then costs no request.
type discoverer interface {
	Serves(context.Context, schema.GroupVersionResource) (bool, error)
}

// Served returns a resource in the first of the versions that the API server has. It lists one object of a namespace, or of all
// if that is empty, and so also proves that this account may watch the resource.
func Served(
	ctx context.Context, client dynamic.Interface, resource schema.GroupResource, namespace string, versions ...string,
) (served schema.GroupVersionResource, err error) {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	for _, version := range versions {
		served = resource.WithVersion(version)
		if d, ok := client.(discoverer); ok && resource.Group != "" {
			if found, unknown := d.Serves(ctx, served); !found && unknown == nil {
				err = apierrors.NewNotFound(resource, version)
				continue
			}
		}
		_, err = client.Resource(served).Namespace(namespace).List(ctx, metav1.ListOptions{Limit: 1})
		if !apierrors.IsNotFound(err) {
			break
		}
	}
	return served, err
}

// Watch specifies an informer.
type Watch struct {
	Resource schema.GroupVersionResource
	// Versions, if set, are tried in order when that of Resource is no longer served.
	Versions []string
	// Namespace and the label Selector may be empty.
	Namespace, Selector string
	Indexers            cache.Indexers
	// ManagedFields keeps them in the cached objects.
	ManagedFields bool
	// Convert, if set, returns the form in which an object is cached.
	Convert func(*unstructured.Unstructured) (any, error)
	// Changed receives the cached forms. old is nil for a new object, and now for a deleted one.
	Changed func(old, now metav1.Object)
}

// Informer is the cache of one resource.
type Informer struct {
	cache.SharedIndexInformer
	resource atomic.Pointer[schema.GroupVersionResource]
}

// Resource returns the resource in the version that is watched now.
func (i *Informer) Resource() schema.GroupVersionResource { return *i.resource.Load() }

// NewInformer returns an informer that has not started.
func NewInformer(client dynamic.Interface, w Watch) *Informer {
	informer := &Informer{}
	informer.resource.Store(&w.Resource)
	api := func() dynamic.ResourceInterface { return client.Resource(informer.Resource()).Namespace(w.Namespace) }
	informer.SharedIndexInformer = cache.NewSharedIndexInformer(cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			o.LabelSelector = w.Selector
			list, err := api().List(ctx, o)
			if apierrors.IsNotFound(err) && len(w.Versions) > 0 {
				if served, err := Served(ctx, client, w.Resource.GroupResource(), w.Namespace, w.Versions...); err == nil {
					informer.resource.Store(&served)
					return api().List(ctx, o)
				}
			}
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			o.LabelSelector = w.Selector
			return api().Watch(ctx, o)
		},
	}, client), &unstructured.Unstructured{}, 0, w.Indexers)
	// These two calls fail only after the informer has started.
	_ = informer.SetTransform(func(o any) (any, error) {
		u, ok := o.(*unstructured.Unstructured)
		if !ok {
			return o, nil
		}
		if !w.ManagedFields {
			u.SetManagedFields(nil)
		}
		if w.Convert == nil {
			return u, nil
		}
		return w.Convert(u)
	})
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { w.Changed(nil, o.(metav1.Object)) },
		UpdateFunc: func(old, o any) { w.Changed(old.(metav1.Object), o.(metav1.Object)) },
		DeleteFunc: func(o any) {
			if gone, ok := o.(cache.DeletedFinalStateUnknown); ok {
				o = gone.Obj
			}
			if old, ok := o.(metav1.Object); ok {
				w.Changed(old, nil)
			}
		},
	})
	return informer
}
