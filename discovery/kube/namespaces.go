package kube

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/mesh"
)

// confirmTimeout limits a request to the API server during admission, which has 5 s in all.
const confirmTimeout = time.Second

// Namespaces caches what the injection webhook needs to know about namespaces, so that admitting a pod does not depend on
// another request to the API server. It sends one only where a stale answer would reject a pod.
// Until a kind is listed, its objects are treated as absent.
type Namespaces struct {
	client                          *Client
	namespaces, limitRanges, quotas cache.SharedIndexInformer
}

// NewNamespaces returns an empty cache, which Run fills.
func (c *Client) NewNamespaces() *Namespaces {
	inform := func(from cache.ListerWatcher, kind runtime.Object) cache.SharedIndexInformer {
		informer := cache.NewSharedIndexInformer(from, kind, 0, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
		_ = informer.SetTransform(func(object any) (any, error) { // fails only after the start
			if o, ok := object.(metav1.Object); ok {
				o.SetManagedFields(nil)
				delete(o.GetAnnotations(), corev1.LastAppliedConfigAnnotation)
			}
			return object, nil
		})
		return informer
	}
	return &Namespaces{
		client:      c,
		namespaces:  inform(watchAll(c.server.Core(), "namespaces"), &corev1.Namespace{}),
		limitRanges: inform(watchAll(c.server.Core(), "limitranges"), &corev1.LimitRange{}),
		quotas:      inform(watchAll(c.server.Core(), "resourcequotas"), &corev1.ResourceQuota{}),
	}
}

// Run follows the API server until ctx ends.
func (n *Namespaces) Run(ctx context.Context) {
	var running sync.WaitGroup
	for _, informer := range []cache.SharedIndexInformer{n.namespaces, n.limitRanges, n.quotas} {
		running.Go(func() { informer.RunWithContext(ctx) })
	}
	running.Wait()
}

// AwaitListed waits until the cache is filled or ctx ends.
func (n *Namespaces) AwaitListed(ctx context.Context) bool {
	return cache.WaitForCacheSync(ctx.Done(), n.namespaces.HasSynced, n.limitRanges.HasSynced, n.quotas.HasSynced)
}

// Metadata returns a namespace's metadata, which must not be changed. It is empty if the namespace cannot be read.
func (n *Namespaces) Metadata(ctx context.Context, namespace string) metav1.ObjectMeta {
	if found, ok, _ := n.namespaces.GetStore().GetByKey(namespace); ok {
		return found.(*corev1.Namespace).ObjectMeta
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var created corev1.Namespace // a moment ago, together with the pod
	_ = n.client.server.Core().Get().Resource("namespaces").Name(namespace).Do(ctx).Into(&created)
	return created.ObjectMeta
}

// LimitRanges returns those of a namespace, which must not be changed.
func (n *Namespaces) LimitRanges(namespace string) []*corev1.LimitRange {
	return inNamespace[*corev1.LimitRange](n.limitRanges, namespace)
}

// Quotas returns the ResourceQuotas of a namespace, which must not be changed.
func (n *Namespaces) Quotas(namespace string) []*corev1.ResourceQuota {
	return inNamespace[*corev1.ResourceQuota](n.quotas, namespace)
}

func inNamespace[T any](informer cache.SharedIndexInformer, namespace string) (out []T) {
	all, _ := informer.GetIndexer().ByIndex(cache.NamespaceIndex, namespace) // the index exists
	for _, object := range all {
		out = append(out, object.(T))
	}
	return out
}

// Level is [Client.Level]. It confirms a level that restricts pods, because the namespace may just have been relabelled.
func (n *Namespaces) Level(ctx context.Context, namespace string) (string, error) {
	if levelOf(n.Metadata(ctx, namespace).Labels) == "" {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return n.client.Level(ctx, namespace)
}

// rootMaps selects by name, which is all that RBAC allows.
func (c *Client) rootMaps(namespace string) cache.ListerWatcher {
	return cache.NewListWatchFromClient(c.server.Core(), "configmaps", namespace, fields.OneTermEqualSelector("metadata.name", mesh.RootMap))
}

// WatchRoots calls changed with the namespace of each root CA ConfigMap that is edited or deleted, until ctx ends.
// It calls listed once, when no later change can be missed.
func (c *Client) WatchRoots(ctx context.Context, listed func(), changed func(namespace string)) {
	report := func(object any) {
		if name, err := cache.DeletionHandlingObjectToName(object); err == nil {
			changed(name.Namespace)
		}
	}
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: c.rootMaps(metav1.NamespaceAll), ObjectType: &corev1.ConfigMap{},
		Handler: cache.ResourceEventHandlerFuncs{UpdateFunc: func(_, object any) { report(object) }, DeleteFunc: report},
	})
	var running sync.WaitGroup
	running.Go(func() { informer.RunWithContext(ctx) })
	if cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		listed()
	}
	running.Wait()
}
