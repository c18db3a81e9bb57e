package jwks

import (
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/kit/fakes"
)

func TestFetchOverHTTPFromService(t *testing.T) {
	const dex = "http://dex.auth.svc.cluster.local:5556"
	keys := fakes.IssuerKeys(fakes.NewIssuer(t, "a"))
	mux := http.NewServeMux()
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(keys)) })
	mux.HandleFunc("/dex"+config.Discovery, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"jwks_uri":"http://dex:5556/keys"}`))
	})
	mux.Handle("/out", http.RedirectHandler("http://login.example.com/keys", http.StatusFound))
	mux.Handle("/in", http.RedirectHandler(dex+"/keys", http.StatusFound))
	mux.Handle("/domain", http.RedirectHandler("http://dex.auth.svc.k8s.example.com:5556/keys", http.StatusFound))
	plain, secure := httptest.NewServer(mux), httptest.NewTLSServer(mux)
	defer plain.Close()
	defer secure.Close()
	roots := x509.NewCertPool()
	roots.AddCert(secure.Certificate())

	pod := netip.MustParseAddrPort(plain.Listener.Addr().String())
	var state world.Folded
	for _, name := range []string{"dex", "down"} {
		labels := map[string]string{"app": name}
		state = state.Apply(
			mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "auth", Name: name}, Address: pod.Addr(), Labels: labels, Ready: name == "dex"}},
			mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "auth", Name: name}, Value: &mesh.Service{
				Name: mesh.ServiceName{Namespace: "auth", Name: name}, Selector: labels, Ports: []mesh.Port{{Number: 5556, TargetPort: uint32(pod.Port())}},
			}})
	}
	open := newFetcher(func(netip.Addr) bool { return false }, roots).with(services{snapshot: state.Snapshot})
	for _, c := range []struct{ why, at, problem string }{
		{"the service's port leads to its target port", dex + "/keys", ""},
		{"discovery with a short name in the issuer's namespace", dex + "/dex" + config.Discovery, ""},
		{"a redirect out of the cluster", dex + "/out", "does not start with https://"},
		{"a redirect from https into the cluster", secure.URL + "/in", "does not start with https://"},
		{"no such service", "http://dex.shop.svc.cluster.local:5556/keys", errNoService.Error()},
		{"no such port", "http://dex.auth.svc.cluster.local/keys", errNoPort.Error()},
		{"no ready endpoint", "http://down.auth.svc.cluster.local:5556/keys", errNoEndpoint.Error()},
	} {
		got, problem := open.fetch(t.Context(), c.at, 30*time.Second)
		if (c.problem == "") != (problem == "" && got != "") || !strings.Contains(problem, c.problem) {
			t.Errorf("%s: keys %q, problem %q, want problem %q", c.why, got, problem, c.problem)
		}
	}
	closed := newFetcher(func(a netip.Addr) bool { return Refused(a, nil) }, roots).with(services{snapshot: state.Snapshot})
	if _, problem := closed.fetch(t.Context(), dex+"/keys", 30*time.Second); !strings.Contains(problem, "a forbidden address") {
		t.Errorf("an endpoint on loopback is asked: %q", problem)
	}
	// Kubernetes has Services that are not in the mesh, such as those with session affinity.
	if to, err := (services{snapshot: state.Snapshot, clusterDNS: true}).locate("keycloak.auth.svc.cluster.local:80"); err != nil || to != "keycloak.auth.svc.cluster.local.:80" {
		t.Errorf("a Service outside the mesh is at %q, %v, want its absolute name", to, err)
	}

	state = state.Apply(mesh.SetObject{
		Name:  mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName},
		Value: &rule.Object{Mesh: &rule.Mesh{ClusterDomain: "k8s.example.com"}},
	})
	if to, _ := (services{snapshot: state.Snapshot, clusterDNS: true}).locate("keycloak.auth.svc.cluster.local:80"); to != "keycloak.auth.svc.k8s.example.com.:80" {
		t.Errorf("with another cluster domain, a Service outside the mesh is at %q", to)
	}
	if _, problem := open.with(services{snapshot: state.Snapshot}).fetch(t.Context(), dex+"/domain", 30*time.Second); problem != "" {
		t.Errorf("a redirect to a name in the cluster's domain: %s", problem)
	}
}
