package attach_test

import (
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

func TestTCPRouteAttachment(t *testing.T) {
	const open = "allowedRoutes: {namespaces: {from: All}}}"
	state := apply(t, shop(t), gateway("{name: http, port: 80, protocol: HTTP, "+open+", {name: tcp, port: 82, protocol: TCP, "+open))
	const tcp, own = "name: web, namespace: edge, sectionName: tcp", "name: reviews, port: 82"
	for _, c := range []struct {
		parent, backend, want string
		host                  mesh.Host
	}{
		{tcp, own, "attached", "reviews.shop.svc.cluster.local"},
		{tcp, own + ", group: multicluster.x-k8s.io, kind: ServiceImport", "BackendNotFound", "reviews.shop.svc.clusterset.local"},
		{tcp, "name: reviews, port: 80", "UnsupportedProtocol", "reviews.shop.svc.cluster.local"},
		{tcp, own + ", namespace: bank", "RefNotPermitted", ""},
		{"name: web, namespace: edge, sectionName: http", own, "NotAllowedByListeners", ""},
		{"group: '', kind: Service, name: reviews", own, "UnsupportedValue", ""},
	} {
		s := apply(t, state, object("TCPRoute", "shop/r", "{parentRefs: [{"+c.parent+"}], rules: [{backendRefs: [{"+c.backend+"}]}]}")).Snapshot()
		var host mesh.Host
		for _, r := range s.Fronts.At(web).Routes {
			host = r.TCP[0].Targets[0].Host
		}
		if got := parents(s, config.KindTCPRoute); got != c.want || host != c.host {
			t.Errorf("%+v: %s, and connections go to %q", c, got, host)
		}
	}
}

func TestTCPListenerSharesNoPortAndHasNoHostname(t *testing.T) {
	s := apply(t, shop(t), gateway("{name: a, port: 80, protocol: TCP}, "+
		"{name: b, port: 81, protocol: TCP}, {name: c, port: 81, protocol: HTTP}, {name: d, port: 82, protocol: TCP, hostname: a.test}"))
	if got, want := listeners(s.Snapshot()), "served ProtocolConflict ProtocolConflict UnsupportedProtocol"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
