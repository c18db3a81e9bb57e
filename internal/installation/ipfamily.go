package installation

import (
	"context"
	"errors"
	"net/netip"

	"isthmus.dev/isthmus/internal/hint"
)

// ErrIPv6 is the error of a cluster in which no sidecar works.
var ErrIPv6 = errors.New("the cluster's primary IP family is IPv6, but the mesh redirects only IPv4")

// RequireIPv4 fails if address, which has a cluster's primary IP family, is IPv6. A sidecar resets its pod's IPv6 connections.
func RequireIPv4(address string) error {
	if parsed, _ := netip.ParseAddr(address); !parsed.Unmap().Is6() {
		return nil
	}
	return hint.Wrap(ErrIPv6, "use an IPv4 cluster, or a dual-stack cluster with IPv4 as the primary family")
}

// ObjectReader returns an object as decoded JSON, or nil.
type ObjectReader func(ctx context.Context, apiVersion, kind, namespace, name string) (map[string]any, error)

// RequireIPv4Cluster judges a cluster by its API server's Service. It passes if that cannot be read.
func RequireIPv4Cluster(ctx context.Context, read ObjectReader) error {
	service, _ := read(ctx, "v1", "Service", "default", "kubernetes")
	spec, _ := service["spec"].(map[string]any)
	address, _ := spec["clusterIP"].(string)
	return RequireIPv4(address)
}
