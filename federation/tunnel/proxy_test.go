package tunnel

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestProxyResolvesAGatewayName(t *testing.T) {
	f := newFixture(t, nil)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "east.example.com:15443" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		gateway, err := net.Dial("unix", f.path)
		if err != nil {
			t.Error(err)
			return
		}
		defer gateway.Close()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer client.Close()
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(gateway, client) }()
		_, _ = io.Copy(client, gateway)
	}))
	defer proxy.Close()
	for name, value := range map[string]string{"HTTPS_PROXY": proxy.URL, "NO_PROXY": ""} {
		t.Setenv(name, value)
		t.Setenv(strings.ToLower(name), value)
	}
	f.trust.Members[0].Gateways, f.dialer.Connect = nil, nil
	gateway := mesh.Gateway{Name: "typo.example.com", Address: netip.AddrPortFrom(netip.Addr{}, 15443)}
	f.dialer.Unresolved = func(mesh.ClusterName) []mesh.Gateway { return []mesh.Gateway{gateway} }
	_, err := f.dialer.Dial(t.Context(), east, mesh.ALPNGossip)
	const want = "gateway typo.example.com:15443: HTTPS_PROXY"
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "invalid") {
		t.Errorf("got %v, want the proxy's response for that name", err)
	}
	gateway.Name = "east.example.com"
	conn, err := f.dialer.Dial(t.Context(), east, mesh.ALPNGossip)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if peer := <-f.gossip; peer != west {
		t.Errorf("the connection is from %q, want %q", peer, west)
	}
}
