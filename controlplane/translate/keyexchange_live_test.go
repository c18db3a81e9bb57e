package translate_test

import (
	"net/http"
	"testing"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
)

// The translator sets no curves, so this pins a default of Envoy.
func TestSidecarsAgreeOnPostQuantumKeyExchange(t *testing.T) {
	parallel(t)
	l := newLab(t)
	west, east := l.cluster("west", l.podIP(1)), l.cluster("east")
	east.Remote["west"] = exported(west)
	l.server(west, 0)
	l.gateway(west)
	for name, s := range map[string]*scene{"local": west, "remote": east} {
		s.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
		ports := l.clientNamed(name, s)
		if status, _ := l.once(ports[translate.RouteName(reviews.ClusterSetHost(), 8080)], http.MethodGet, "/"); status != http.StatusOK {
			t.Fatalf("%s client: status %d", name, status)
		}
		if _, err := hello(ports[translate.RouteName(reviews.ClusterSetHost(), 7000)]); err != nil {
			t.Fatalf("%s client: TCP: %v", name, err)
		}
		all := l.proxies[name].stat(t, ".ssl.curves.")
		if hybrid := l.proxies[name].stat(t, ".ssl.curves.X25519MLKEM768"); all < 2 || hybrid < all {
			t.Errorf("%s client: %d of %d handshakes used X25519MLKEM768, want all of at least 2", name, hybrid, all)
		}
	}
}
