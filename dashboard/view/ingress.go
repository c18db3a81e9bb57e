package view

import (
	"cmp"

	"isthmus.dev/isthmus/api/adminpb"
)

// Ingress is the traffic of a cluster's ingress and egress gateways.
type Ingress struct {
	Items []ingressGateway `json:"items"`
}

type ingressGateway struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"` // of its workload
	Health    Health `json:"health"`
	Calls
}

// IngressOf shows the stats of the kind "ingress".
func IngressOf(r *adminpb.StatResponse) Ingress {
	out := Ingress{[]ingressGateway{}}
	for _, s := range r.GetStats() {
		calls, state := ofStats(s)
		state = cmp.Or(map[string]Health{"disconnected": Down, "no route": Failing}[s.GetState()], state)
		g := ingressGateway{s.GetNamespace(), s.GetName(), state, calls}
		out.Items = append(out.Items, g)
	}
	return out
}
