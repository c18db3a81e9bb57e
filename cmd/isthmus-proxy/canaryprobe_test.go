package main

import (
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
)

func TestVerifyDetectsBypass(t *testing.T) {
	at := netip.MustParseAddrPort
	local, clusterIP := at("10.244.0.5:40000"), at("10.96.0.7:443")
	accepted := socket{at("127.0.0.1:15001"), local}
	for _, c := range []struct {
		reason  string
		sockets []socket
		want    string
	}{
		{"intercepted", []socket{{local, clusterIP}, accepted}, ""},
		{"socket load balancing", []socket{{local, at("10.244.1.9:10250")}, accepted}, "replaced cluster IP 10.96.0.7:443 with 10.244.1.9:10250"},
		{"no redirect", []socket{{local, clusterIP}}, "bypassed the sidecar"},
		{"the sidecar has only another connection", []socket{{local, clusterIP}, {at("127.0.0.1:15001"), at("10.244.0.5:40001")}}, "bypassed the sidecar"},
		{"another socket shares the local port", []socket{{local, clusterIP}, {local, at("10.96.0.8:15012")}, accepted}, ""},
	} {
		if err := verify(c.sockets, local, clusterIP, 15001); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.reason, err, c.want)
		}
	}
}

// A loopback server stands in for the sidecar: the kernel's table has both ends of the connection.
func TestRunReadsKernelSocketTable(t *testing.T) {
	secure, plain := httptest.NewTLSServer(nil), httptest.NewServer(nil)
	defer secure.Close()
	defer plain.Close()
	for server, want := range map[*httptest.Server]string{secure: "passed through the sidecar", plain: "did not respond"} {
		at := addressOf(server.Listener.Addr())
		if got, err := runCanary(t.Context(), at.String(), at.Port()); err != nil || !strings.Contains(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if _, err := runCanary(t.Context(), plain.Listener.Addr().String(), 1); err == nil || !strings.Contains(err.Error(), "bypassed") {
		t.Errorf("without a sidecar: got %v, want a bypass", err)
	}
}
