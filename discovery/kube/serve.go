package kube

import (
	"context"
	"net/netip"

	discoveryv1 "k8s.io/api/discovery/v1"

	"isthmus.dev/isthmus/mesh"
)

// Port is one at which the leader serves, by its name in the Service.
type Port struct {
	Name   string
	Number int32
}

// leaderSlice is the EndpointSlice of a Service that leads to the leader.
func leaderSlice(service string) string { return service + "-leader" }

// Serve has the control plane's Service, which has no selector, lead to one pod: the one that speaks for the cluster.
func (c *Client) Serve(ctx context.Context, service, pod string, address netip.Addr, ports []Port) error {
	return c.serve(ctx, service, pod, address, ports, true)
}

// serve writes the leader's EndpointSlice. Unless it is routed, it belongs to no Service, and only tells the CLI who leads.
func (c *Client) serve(ctx context.Context, service, pod string, address netip.Addr, ports []Port, routed bool) error {
	labels := map[string]string{discoveryv1.LabelManagedBy: FieldManager}
	if routed {
		labels[discoveryv1.LabelServiceName] = service
	}
	name := leaderSlice(service)
	var listed []map[string]any
	for _, p := range ports {
		listed = append(listed, map[string]any{"name": p.Name, "port": p.Number, "protocol": "TCP"})
	}
	family := discoveryv1.AddressTypeIPv4
	if address.Is6() {
		family = discoveryv1.AddressTypeIPv6
	}
	object := map[string]any{
		"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
		"metadata":    map[string]any{"name": name, "namespace": mesh.SystemNamespace, "labels": labels},
		"addressType": family, "ports": listed,
		"endpoints": []map[string]any{{
			"addresses": []string{address.String()}, "conditions": map[string]any{"ready": true},
			"targetRef": map[string]any{"kind": "Pod", "namespace": mesh.SystemNamespace, "name": pod},
		}},
	}
	if err := put(ctx, c.server.API(discoveryv1.SchemeGroupVersion), "endpointslices", mesh.SystemNamespace, name, object); err != nil {
		return c.server.Explain(err, "write EndpointSlice "+name)
	}
	return nil
}

// AdminPort is where a control plane in Kubernetes has its admin API: on its pod's loopback, so that who may forward a port there is an
// operator.
const AdminPort = 15004

// MetricsPort is where it answers as Prometheus and Jaeger do, on loopback as well.
const MetricsPort = 15005
