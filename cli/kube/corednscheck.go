package kube

import (
	"context"
	"errors"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/cli/kube/corefile"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

const dnsCheck = "clusterset-dns"

// serviceImportKind has the version that CoreDNS reads.
func serviceImportKind() *unstructured.Unstructured {
	return reference{APIVersion: "multicluster.x-k8s.io/v1alpha1", Kind: "ServiceImport"}.object()
}

// ownImports returns the ServiceImports that the control plane wrote.
func (c *Client) ownImports(ctx context.Context) ([]*unstructured.Unstructured, error) {
	kind := serviceImportKind()
	if _, err := c.locate(ctx, kind); errors.Is(err, errKindNotServed) {
		return nil, nil
	}
	list, err := c.server.Dynamic.Resource(kind.GroupVersionKind().GroupVersion().WithResource("serviceimports")).List(ctx, metav1.ListOptions{LabelSelector: mesh.LabelImport})
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, c.server.Explain(err, "list ServiceImports")
	}
	all := make([]*unstructured.Unstructured, len(list.Items))
	for i := range list.Items {
		all[i] = &list.Items[i]
	}
	return all, nil
}

// tryClusterSetDNS resolves the name of an import in a pod without a sidecar. It returns nothing if the cluster has no imports.
// The worst result is a warning, because sidecars resolve these names themselves.
func (c *Client) tryClusterSetDNS(ctx context.Context, runs []dryRun) []health.Check {
	notTried := func(reason string) []health.Check {
		return []health.Check{{ID: dnsCheck, Status: health.OK, Message: "not tried: " + reason}}
	}
	imports, err := c.ownImports(ctx)
	if err != nil {
		return notTried(err.Error())
	} else if len(imports) == 0 {
		return nil
	}
	host, ip := oldestClusterSetIP(imports)
	if ip == "" { // a headless import rightly has no records while its pods are not ready
		return notTried("no ServiceImport has a clusterset IP")
	}
	run, reason := c.canaryNamespace(ctx, runs)
	if reason != "" {
		return notTried(reason)
	}
	pod := canaryPod(run)
	declineSidecar(pod)
	pod.Annotations, pod.Spec.ImagePullSecrets = nil, run.admitted.Spec.ImagePullSecrets
	pod.Spec.Containers[0].Args = []string{"canary", "--resolve=" + string(host), "--expect=" + ip, "--report=" + corev1.TerminationMessagePathDefault}
	check := c.runCanary(ctx, pod)
	check.ID = dnsCheck
	if check.Status == health.Fail {
		if strings.Contains(check.Message, "unknown flag") {
			return notTried("the proxy image is from a release without this check")
		}
		check.Status = health.Warn
		if strings.Contains(check.Message, string(host)) {
			check.Hint = c.dnsFix(ctx)
		}
	}
	return []health.Check{check}
}

// oldestClusterSetIP selects the import that DNS caches have had the most time to learn.
func oldestClusterSetIP(imports []*unstructured.Unstructured) (host mesh.Host, ip string) {
	slices.SortStableFunc(imports, func(a, b *unstructured.Unstructured) int {
		return a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time)
	})
	for _, u := range imports {
		if ips, _, _ := unstructured.NestedStringSlice(u.Object, "spec", "ips"); len(ips) > 0 && u.GetDeletionTimestamp() == nil {
			return mesh.ServiceName{Namespace: u.GetNamespace(), Name: u.GetName()}.ClusterSetHost(), ips[0]
		}
	}
	return "", ""
}

func (c *Client) dnsFix(ctx context.Context) string {
	switch d := c.inspectDNS(ctx); {
	case d.Configured:
		return "CoreDNS is configured for " + corefile.Zone + ", and needs up to 2 minutes to load a change; check its log, that it may list and watch ServiceImports, and that NetworkPolicies allow DNS"
	case hint.CodeOf(d.Obstacle) == "dns_unsupported":
		return d.Obstacle.Error() + ": " + hint.Of(d.Obstacle)
	}
	return "add the zone to CoreDNS: isthmus upgrade --dns patch, or with Helm isthmus install --crds-only --dns patch"
}
