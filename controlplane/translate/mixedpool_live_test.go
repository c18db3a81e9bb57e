package translate_test

import (
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
)

// Without locality, west's slot is in one Envoy cluster with east's pod, which has no sidecar. Such a pool sends no PINGs.
func TestPoolWithPodWithoutSidecarKeepsQuietRemoteStreams(t *testing.T) {
	const silence = time.Second
	l := newLab(t)
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	app := serveHTTP(t, &http.Server{Protocols: &protocols, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = http.NewResponseController(w).Flush()
		time.Sleep(silence)
		_, _ = io.WriteString(w, "late")
	})})
	l.apps = map[uint32]string{httpPort: app, grpcPort: app}

	east, west := l.cluster("east", podIP(4)), l.cluster("west", podIP(1))
	east.Workloads[mesh.WorkloadName{Namespace: "shop", Name: "east-0"}].Bare = true // and nothing listens there
	for _, s := range []*scene{east, west} {
		// No export of west takes opaque connections.
		service := s.Config.Services[reviews]
		service.Ports, service.Export.RequireSidecar = slices.DeleteFunc(service.Ports, mesh.Port.CarriesTCP), true
	}
	east.Remote["west"] = exported(west)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	east.Config.Rules = compiled(t, destinationRule("", "trafficPolicy: {loadBalancer: {localityLbSetting: {enabled: false}}}"))
	l.server(west, 0)
	l.gatewayWithIdleTimeout(west, "0.3s")

	ports := l.client(east)
	for _, port := range []uint32{8080, 9090} {
		response, err := http.Get("http://" + ports[translate.RouteName(reviews.ClusterSetHost(), port)])
		if err != nil {
			t.Fatalf("port %d: %v", port, err)
		}
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if string(body) != "late" {
			t.Errorf("port %d: %s, %q, %v", port, response.Status, body, err)
		}
	}
}

// gatewayWithIdleTimeout runs an east-west gateway that closes silent HTTP/2 connections sooner than after a minute.
func (l *lab) gatewayWithIdleTimeout(s *scene, timeout string) {
	id := mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}
	resources := ResourcesOf(s, id, translate.Options{Federation: filepath.Join(l.dir, "f.sock")})
	b, shortened := bootstrap(l.t, resources, l.ca, l.ca.leaf(l.t, "spiffe://gateway.invalid/none")), false
	for i, listener := range b.listeners {
		b.listeners[i] = rewrite(listener, func(k string, v any) (string, any) {
			if k == "idleTimeout" && v == "60s" {
				v, shortened = timeout, true
			}
			return k, v
		}).(object)
	}
	if !shortened {
		l.t.Fatal("no filter chain has the default idle timeout")
	}
	l.envoy("gateway-"+string(s.Trust.Self), b)
}
