package explain_test

import (
	"net/netip"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

// TestKubernetesServiceReachesServerSidecar: a PERMISSIVE sidecar passes a connection that no filter chain claims to the application
// as it is. If that is another sidecar's mTLS, the request fails.
func TestKubernetesServiceReachesServerSidecar(t *testing.T) {
	pod, address := mesh.WorkloadName{Namespace: "shop", Name: "web-1"}, netip.MustParseAddr("10.0.0.9")
	labels := map[string]string{"app": "web"}
	permissive := applied(t, "{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default}, spec: {mtls: {mode: PERMISSIVE}}}")
	for _, c := range []struct {
		why            string
		containerPorts map[string]uint32
		listedPort     uint32
		want           explain.Verdict
	}{
		{"the slice has the Service's target port", nil, 8080, explain.Forwarded},
		{"another container port has the name of the Service's port", map[string]uint32{"http": 9090}, 8080, explain.Forwarded},
		{"the slice has a port that the sidecar does not serve", nil, 8081, explain.Refused},
	} {
		state := east(t).Apply(permissive...).Apply(
			mesh.SetWorkload{Workload: &mesh.Workload{Name: pod, ServiceAccount: "web", Address: address, Labels: labels, Ports: c.containerPorts, Ready: true}},
			mesh.SetObject{Name: object(config.KindService, "web"), Value: &mesh.Service{
				Name: name("web"), Selector: labels, Ports: http8080, Listed: true, Address: netip.MustParseAddr("10.96.0.9"),
			}},
			mesh.SetEndpoints{Service: name("web"), Endpoints: []mesh.Listed{{Workload: pod, Address: address, Ports: map[string]uint32{"http": c.listedPort}, Ready: true}}},
		)
		a := ask(t, state, explain.Call{From: "caller-eu-a", Namespace: "shop", Host: string(name("web").LocalHost())})
		if a.Verdict != c.want {
			t.Errorf("%s: %s, want %s: %+v", c.why, a.Verdict, c.want, step(t, a, explain.Authorization))
		}
	}
}
