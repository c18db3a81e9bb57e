package supervisor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/proxy/machine/workload"
)

// Registrar speaks to a control plane's admin API on behalf of `isthmus workload run`.
type Registrar interface {
	// Register announces a workload and returns the one-use token with which its
	// proxy gets an identity. It may be called again for the same workload.
	Register(ctx context.Context, adminSocket string, w Workload) (token []byte, err error)
	// Deregister forgets a workload; one that is not known is forgotten already.
	Deregister(ctx context.Context, adminSocket, namespace, name string) error
	// Member tells whether the cluster belongs to a federation, so that its
	// proxies can get identities.
	Member(ctx context.Context, adminSocket string) (bool, error)
}

// Workload is a proxy's registration.
type Workload struct {
	// Kind is topology.KindSidecar, topology.KindGateway or topology.KindIngress.
	Kind      topology.Kind
	Namespace string
	Name      string
	Account   string
	// Address is the pod's, empty for a gateway.
	Address string
	Zone    string
	Labels  map[string]string
	// Service is empty for callers and gateways.
	Service string
	Ports   []workload.Port
	Export  bool
	// Probe is how its sidecar asks the application, as mesh.ParseProbe reads it; empty: by tcp.
	Probe string
	// MetricsPort and MetricsPath are where the application has its own metrics; 0: nowhere.
	MetricsPort uint16
	MetricsPath string
	// WorkloadAPI: its sidecar gives the application an identity.
	WorkloadAPI bool
	// Known is true if it was registered before and only needs a new token.
	Known bool
}

// registration returns the flags with which a component's proxy registers itself. An east-west gateway needs none.
func (c *cluster) registration(co *component) []string {
	if co.Kind != topology.KindSidecar && co.Kind != topology.KindIngress {
		return nil
	}
	w := ingressWorkload(c.Cluster)
	if co.pod != nil {
		w = co.pod.workload
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	w.Known = co.known
	return w.flags()
}

// flags returns w as flags of isthmus-proxy. A restart omits the service, so that it does not undo a user's changes to it.
func (w Workload) flags() []string {
	flags := []string{"--register", "--service-account", w.Account, "--address", w.Address, "--zone", w.Zone}
	for _, name := range slices.Sorted(maps.Keys(w.Labels)) {
		flags = append(flags, "--label", name+"="+w.Labels[name])
	}
	if w.Known || w.Service == "" {
		return flags
	}
	flags = append(flags, "--service", w.Service)
	for _, p := range w.Ports {
		flags = append(flags, "--port", fmt.Sprintf("%s:%d:%s", p.Name, p.Number, p.Protocol))
	}
	if w.Export {
		flags = append(flags, "--export")
	}
	return flags
}

// ingressWorkload is the registration of a cluster's ingress gateway, with the labels that Istio's has.
func ingressWorkload(c topology.Cluster) Workload {
	return Workload{
		Kind: topology.KindIngress, Namespace: GatewayNamespace, Name: ingressName, Account: ingressName, Zone: c.Zones[0],
		Address: c.Node.Addr().String(), Labels: map[string]string{"istio": "ingressgateway", "app": "istio-ingressgateway"},
	}
}

// addEgress makes an egress gateway, with the labels that Istio's has. It is a pod: the ports of the node are the ingress gateway's.
func (c *cluster) addEgress() error {
	p, err := c.addPod(topology.Instance{Name: topology.EgressName}, Workload{
		Kind: topology.KindIngress, Namespace: GatewayNamespace, Name: topology.EgressName, Account: topology.EgressName, Zone: c.Zones[0],
		Labels: map[string]string{"istio": "egressgateway", "app": "istio-egressgateway"},
	})
	if err != nil {
		return err
	}
	c.components = append(c.components, &component{Component: topology.Component{Name: topology.EgressName, Kind: topology.KindIngress}, pod: p})
	return nil
}

// sidecarWorkload is the registration of an instance, but for its pod's address.
func sidecarWorkload(i topology.Instance) Workload {
	w := Workload{
		Kind: topology.KindSidecar, Namespace: topology.Namespace, Name: i.Name, Account: i.Account,
		Zone: i.Zone, Labels: map[string]string{"app": Caller, "version": i.Version},
	}
	if i.HasApp() {
		protocol := string(i.Service.Protocol)
		w.Service, w.Export = i.Service.Name, i.Service.Exported
		w.Ports = []workload.Port{{Name: protocol, Number: i.Service.Port, Protocol: protocol}}
		w.Labels["app"] = i.Service.Name
	}
	return w
}

// Caller is the label of workloads that only send requests.
const Caller = topology.Caller
