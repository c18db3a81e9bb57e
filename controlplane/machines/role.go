package machines

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// roleOf returns the role of a gateway with these labels. One that declares none serves ingress Gateways.
func roleOf(labels map[string]string) mesh.GatewayRole {
	if mesh.RoleOf(labels) == mesh.EgressRole {
		return mesh.EgressRole
	}
	return mesh.IngressRole
}

// gatewayLabels returns the labels of a gateway without a WorkloadGroup. Labels decide which Gateways it serves, and
// so which TLS keys it gets. A Gateway can select any label, so an egress gateway gets only those of its role.
func gatewayLabels(name string, role mesh.GatewayRole, wanted map[string]string) (map[string]string, error) {
	egress := map[string]string{"istio": "egressgateway", "app": "istio-egressgateway"}
	usual := mesh.GatewayLabels(egress)
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		label := map[string]string{key: wanted[key]}
		allowed := mesh.SelectedAny(label, usual)
		if role == mesh.IngressRole {
			allowed = !allowed && roleOf(label) == role
		}
		if !allowed {
			return nil, reject(codes.PermissionDenied, "not_allowed",
				"enroll the machine with a token for another --role, or with a --group that has the label",
				"machine %s is enrolled as an %s gateway, so it cannot have the label %.80s=%.80s", name, role, key, wanted[key])
		}
	}
	if role == mesh.EgressRole {
		return egress, nil
	}
	return wanted, nil
}

// choosesGatewayLabels reports whether the machine runs ingress or egress gateways whose labels no group fixes.
func (g grant) choosesGatewayLabels() bool { return g.Role == mesh.Ingress && g.Group == "" }

// withRole returns the machine with a gateway role. The token of an earlier release has none, so the registered
// gateways decide it. Without any, it stays empty.
func (s *Service) withRole(ctx context.Context, name string, m machine) (machine, error) {
	if !m.choosesGatewayLabels() || m.GatewayRole != "" {
		return m, nil
	}
	entries, err := s.entries(ctx)
	for _, stored := range entries[name] {
		if m.GatewayRole != mesh.IngressRole {
			m.GatewayRole = roleOf(workloadOf(stored).Labels)
		}
	}
	return m, err
}

// workloadOf returns the workload of a WorkloadEntry, or the zero value if it has none.
func workloadOf(stored config.Stored) mesh.Workload {
	value, _ := config.Compile(stored.Object())
	if w, ok := value.(*mesh.Workload); ok && w != nil {
		return *w
	}
	return mesh.Workload{}
}
