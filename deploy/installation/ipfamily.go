package installation

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// ObjectReader returns an object as decoded JSON, or nil.
type ObjectReader func(ctx context.Context, apiVersion, kind, namespace, name string) (map[string]any, error)

// PrimaryAddress returns the cluster IP of the API server's Service, which has the cluster's primary IP family. It is invalid if
// that Service cannot be read.
func PrimaryAddress(ctx context.Context, read ObjectReader) netip.Addr {
	service, _ := read(ctx, "v1", "Service", "default", "kubernetes")
	address, _ := netip.ParseAddr(field[string](service, "spec", "clusterIP"))
	return address
}

// StackOf returns the IP stack that a cluster with these objects has, or has after a migration from Istio. Without the API server's
// Service, a pod shows the primary family.
func StackOf(objects []map[string]any) ipstack.Stack {
	var service, pod netip.Addr
	dual := false
	for _, o := range objects {
		switch namespace, name := field[string](o, "metadata", "namespace"), field[string](o, "metadata", "name"); {
		case o["kind"] == "Service" && namespace == "default" && name == "kubernetes":
			service, _ = netip.ParseAddr(field[string](o, "spec", "clusterIP"))
		case o["kind"] == "IstioOperator":
			dual = dual || field[string](o, "spec", "meshConfig", "defaultConfig", "proxyMetadata", "ISTIO_DUAL_STACK") == "true"
		case o["kind"] == "Pod":
			dual = dual || runsDualStack(o)
			if !pod.IsValid() && !field[bool](o, "spec", "hostNetwork") {
				pod, _ = netip.ParseAddr(field[string](o, "status", "podIP"))
			}
		}
	}
	return ipstack.Of(cmp.Or(service, pod), dual)
}

// runsDualStack reports whether a pod is a control plane with that setting, of Isthmus or of Istio.
func runsDualStack(pod map[string]any) bool {
	for _, c := range field[[]any](pod, "spec", "containers") {
		switch field[string](c, "name") {
		case "controlplane":
			return slices.Contains(field[[]any](c, "args"), any("--dual-stack"))
		case "discovery":
			return slices.ContainsFunc(field[[]any](c, "env"), func(e any) bool {
				return field[string](e, "name") == "ISTIO_DUAL_STACK" && field[string](e, "value") == "true"
			})
		}
	}
	return false
}

// field returns the value at a path in decoded JSON, or the zero value.
func field[T any](value any, path ...string) T {
	for _, key := range path {
		object, _ := value.(map[string]any)
		value = object[key]
	}
	found, _ := value.(T)
	return found
}
