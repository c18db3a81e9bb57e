package kube

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/mesh"
)

// podPage is how many whole pods are in memory at once, where the API server does not stream lists.
const podPage = 500

// reducedPod is what is retained of a pod until its list is complete.
type reducedPod struct {
	metav1.PartialObjectMetadata
	workload *mesh.Workload // without a zone; nil if the pod is no workload
	findings []mesh.Finding
}

// reducePod accepts a pod, or one that is already reduced.
func (s *Source) reducePod(object any) *reducedPod {
	p, whole := object.(*corev1.Pod)
	if !whole {
		return object.(*reducedPod)
	}
	out := &reducedPod{}
	out.Namespace, out.Name = p.Namespace, p.Name
	if isWorkload(p) {
		out.workload = workloadOf(p, "", s.config.IPStack)
	}
	out.findings = proxyConfigFindings(p, out.workload)
	return out
}

// podFeed watches the pods that have not finished. The API server reports one that finishes as deleted.
func (s *Source) podFeed() *feed {
	unfinished := fields.ParseSelectorOrDie("status.phase!=Succeeded,status.phase!=Failed")
	from := cache.NewListWatchFromClient(s.client.server.Core(), "pods", metav1.NamespaceAll, unfinished)
	list := from.ListWithContextFunc
	// The reflector's options name a resourceVersion, with which the API server sends all pods in one response.
	from.ListWithContextFunc = func(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
		for all := (&internalversion.List{}); ; {
			response, err := list(ctx, metav1.ListOptions{Limit: podPage, Continue: all.Continue})
			if err != nil {
				return nil, err
			}
			page := response.(*corev1.PodList)
			for i := range page.Items {
				all.Items = append(all.Items, s.reducePod(&page.Items[i]))
			}
			all.ListMeta = page.ListMeta
			if all.Continue == "" {
				return all, nil
			}
		}
	}
	reduce := func(object any) (any, error) { return s.reducePod(object), nil }
	return &feed{from: from, kind: &corev1.Pod{}, reduce: reduce, set: s.setPod, drop: s.dropPod, lock: &s.mu}
}
