package kubelist

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/pager"

	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/controlplane/analyze"
	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/guard"
)

// Migration reads a cluster for isthmus migrate. An empty domain means that of the installed control plane.
func (c Client) Migration(ctx context.Context, istioNamespaces []string, domain mesh.ClusterDomain) (migrate.Input, error) {
	inventory, err := c.inventory(ctx)
	if err != nil {
		return migrate.Input{}, err
	}
	inventory.ClusterDomain = cmp.Or(string(domain), inventory.ClusterDomain)
	in := MigrationOf(inventory)
	in.Istio = c.IstioConfiguration(ctx, istioNamespaces)
	if in.Injectors, err = c.Injectors(ctx); err != nil {
		in.Unchecked = append(in.Unchecked, "whether an injector serves every pod: "+err.Error())
	}
	listed := map[string]bool{}
	for _, s := range in.Istio.MeshConfigs {
		if !listed[s.Namespace] {
			secrets, err := c.istioSecrets(ctx, s.Namespace)
			in.Objects, in.SecretsErr, listed[s.Namespace] = append(in.Objects, secrets...), cmp.Or(in.SecretsErr, err), true
		}
		for _, source := range migrate.ValueMaps(s.Name) {
			// The plan reports values that it lacks.
			if u, err := c.Dynamic().Resource(configMaps).Namespace(s.Namespace).Get(ctx, source[0], metav1.GetOptions{}); err == nil {
				in.Objects = append(in.Objects, reduced(u))
			}
		}
	}
	in.Annotations = func(namespace, secret string) map[string]string {
		return c.secretAnnotations(context.WithoutCancel(ctx), namespace, secret)
	}
	return in, nil
}

// inventory lists what a plan needs. A resource that the cluster does not serve has no objects.
func (c Client) inventory(ctx context.Context) (istio.Inventory, error) {
	all, domain, err := c.Scope(ctx)
	out := istio.Inventory{ClusterDomain: string(domain)}
	if err != nil {
		return out, err
	}
	for _, name := range migrate.Resources {
		resource, _ := schema.ParseResourceArg(name)
		all = append(all, *resource)
	}
	for _, resource := range all {
		pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			return c.Dynamic().Resource(resource).List(ctx, o)
		})
		err := pages.EachListItem(ctx, metav1.ListOptions{}, func(item runtime.Object) error {
			out.Objects = append(out.Objects, reduced(item.(*unstructured.Unstructured)))
			return nil
		})
		if apierrors.IsForbidden(err) {
			out.Denied = append(out.Denied, resource.GroupResource().String())
		} else if err != nil && !apierrors.IsNotFound(err) {
			return out, fmt.Errorf("list %s: %w", resource.GroupResource(), err)
		}
	}
	return out, nil
}

var configMaps = corev1.SchemeGroupVersion.WithResource("configmaps")

// reduced omits the large fields that no plan reads. Of the field managers, it retains those that applied the whole object.
func reduced(u *unstructured.Unstructured) map[string]any {
	var appliers []metav1.ManagedFieldsEntry
	for _, entry := range u.GetManagedFields() {
		owned := entry.FieldsV1.GetRawString()
		whole := entry.Operation == metav1.ManagedFieldsOperationApply && entry.Subresource == "" &&
			(u.GetKind() != "Deployment" || strings.Contains(owned, `"f:selector"`))
		if whole || strings.Contains(owned, corev1.LastAppliedConfigAnnotation) {
			appliers = append(appliers, metav1.ManagedFieldsEntry{Manager: entry.Manager})
		}
	}
	u.SetManagedFields(appliers)
	unstructured.RemoveNestedField(u.Object, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
	unstructured.RemoveNestedField(u.Object, "status", "containerStatuses")
	unstructured.RemoveNestedField(u.Object, "status", "initContainerStatuses")
	return u.Object
}

// outlasting are the codes that only a control plane can report, and that a move does not resolve.
var outlasting = []string{
	mesh.CodeNoKeys, mesh.CodeNoCredential, mesh.CodeNothingToShow, mesh.CodeProxyRejected, mesh.CodeResourceRejected, guard.CodeLax,
}

// MigrationOf returns the part of a plan's input that follows from a cluster's objects.
func MigrationOf(inventory istio.Inventory) migrate.Input {
	domain := mesh.ClusterDomain(inventory.ClusterDomain)
	pods := slices.DeleteFunc(slices.Clone(inventory.Objects), func(o map[string]any) bool {
		return o["kind"] != "Pod" && o["kind"] != config.KindWorkloadEntry
	})
	return migrate.Input{
		InCluster: true, Objects: inventory.Objects, Denied: inventory.Denied, ClusterDomain: domain,
		Pods: registry.ContentsOf(pods, domain).Meshed,
		Analyze: func(objects []map[string]any, settings map[string]any) []mesh.Finding {
			after := registry.ContentsOf(append(slices.Clip(objects), settings), domain)
			reported := slices.DeleteFunc(after.Reported, func(f mesh.Finding) bool { return !slices.Contains(outlasting, f.Code) })
			return append(analyze.Cluster{Updates: after.Updates, Reported: reported}.Findings(""), analyze.Differences(after.Updates)...)
		},
	}
}

// DenyingPlaintext implements command.PolicyReader.
func (c Client) DenyingPlaintext(ctx context.Context) ([]mesh.Finding, error) {
	read, err := c.Read(ctx, "", "")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(analyze.Differences(read.Updates), func(f mesh.Finding) bool { return f.Reason != analyze.DeniesPlaintext }), nil
}

// CompiledPods returns the workloads of the Pods among some objects.
func CompiledPods(objects []map[string]any) (out []config.Object) {
	pods := slices.DeleteFunc(slices.Clone(objects), func(o map[string]any) bool { return o["kind"] != "Pod" })
	for _, u := range registry.ContentsOf(pods, "").Updates {
		if set, ok := u.(mesh.SetWorkload); ok {
			out = append(out, config.Object{Kind: "Pod", Namespace: set.Workload.Name.Namespace, Name: set.Workload.Name.Name, Value: set.Workload})
		}
	}
	return out
}
