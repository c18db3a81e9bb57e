package kubelist

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"isthmus.dev/isthmus/cmd/isthmus/internal/migrate"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/guard"
	"isthmus.dev/isthmus/internal/istioinstall"
	"isthmus.dev/isthmus/mesh"
)

// Migration reads a cluster for isthmus migrate. An empty domain means that of the installed control plane.
func (c Client) Migration(ctx context.Context, istioNamespaces []string, domain mesh.ClusterDomain) (migrate.Input, error) {
	inventory, err := c.Inventory(ctx, migrate.Resources...)
	if err != nil {
		return migrate.Input{}, err
	}
	inventory.ClusterDomain = cmp.Or(string(domain), inventory.ClusterDomain)
	in := MigrationOf(inventory)
	in.Istio = c.IstioConfiguration(ctx, istioNamespaces)
	if in.Injectors, err = c.Injectors(ctx); err != nil {
		in.Unchecked = append(in.Unchecked, "whether an injector serves every pod: "+err.Error())
	}
	if len(in.Istio.MeshConfigs) > 0 {
		first := in.Istio.MeshConfigs[0]
		name := "istio-sidecar-injector" + strings.TrimPrefix(first.Name, "istio")
		if data, err := c.ConfigMap(ctx, first.Namespace, name); err != nil || json.Unmarshal([]byte(data["values"]), &in.IstioValues) != nil {
			in.Unchecked = append(in.Unchecked, "which traffic Istio's sidecars capture by default: ConfigMap "+name+" has no readable values")
		}
	}
	return in, nil
}

// outlasting are the codes that only a control plane can report, and that a move does not resolve.
var outlasting = []string{
	mesh.CodeNoKeys, mesh.CodeNoCredential, mesh.CodeNothingToShow, mesh.CodeProxyRejected, mesh.CodeResourceRejected, guard.CodeLax,
}

// MigrationOf returns the part of a plan's input that follows from a cluster's objects.
func MigrationOf(inventory istioinstall.Inventory) migrate.Input {
	domain := mesh.ClusterDomain(inventory.ClusterDomain)
	pods := slices.DeleteFunc(slices.Clone(inventory.Objects), func(o map[string]any) bool {
		return o["kind"] != "Pod" && o["kind"] != config.KindWorkloadEntry
	})
	return migrate.Input{
		InCluster: true, Objects: inventory.Objects, Denied: inventory.Denied, ClusterDomain: domain, Pods: kube.ContentsOf(pods, domain).Meshed,
		Analyze: func(objects []map[string]any, settings map[string]any) []mesh.Finding {
			after := kube.ContentsOf(append(slices.Clip(objects), settings), domain)
			reported := slices.DeleteFunc(after.Reported, func(f mesh.Finding) bool { return !slices.Contains(outlasting, f.Code) })
			return analyze.Cluster{Updates: after.Updates, Reported: reported}.Findings("")
		},
	}
}

// CompiledPods returns the workloads of the Pods among some objects.
func CompiledPods(objects []map[string]any) (out []config.Object) {
	pods := slices.DeleteFunc(slices.Clone(objects), func(o map[string]any) bool { return o["kind"] != "Pod" })
	// A file's numbers are json.Number, which the conversion to Kubernetes types rejects.
	var plain []map[string]any
	text, _ := json.Marshal(pods) // decoded JSON always encodes
	_ = json.Unmarshal(text, &plain)
	for _, u := range kube.ContentsOf(plain, "").Updates {
		if set, ok := u.(mesh.SetWorkload); ok {
			out = append(out, config.Object{Kind: "Pod", Namespace: set.Workload.Name.Namespace, Name: set.Workload.Name.Name, Value: set.Workload})
		}
	}
	return out
}
