package view

import "isthmus.dev/isthmus/api/adminpb"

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
		var one sum
		one.addStat(s)
		state := map[string]Health{"disconnected": Down, "no route": Failing}[s.GetState()]
		g := ingressGateway{s.GetNamespace(), s.GetName(), state, one.shown()}
		if g.Health == "" {
			g.Health = healthOf(g.Calls)
		}
		out.Items = append(out.Items, g)
	}
	return out
}
