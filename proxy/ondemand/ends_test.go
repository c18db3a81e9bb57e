package ondemand

import (
	"net/netip"
	"strings"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite/loopback"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

func TestHeaderHasOneFamily(t *testing.T) {
	for _, c := range []struct{ why, line, to, retargeted, want string }{
		{"IPv4", "TCP4 10.0.0.1 240.240.0.9 999 80", "240.240.0.9:80", "", ""},
		{"IPv6", "TCP6 fd00::1 fd00:96::7 999 80", "[fd00:96::7]:80", "", ""},
		{"a virtual IP", "TCP6 fd00::1 2001:2::f0f0:9 999 80", "240.240.0.9:80", "", ""},
		{"to an IPv4 server", "TCP6 fd00::1 2001:2::f0f0:9 999 80", "240.240.0.9:80", "192.0.2.1:80", "TCP4 127.0.0.1 192.0.2.1 999 80"},
		{"to an IPv6 server", "TCP4 10.0.0.1 192.0.2.1 999 80", "192.0.2.1:80", "[fd00:96::7]:80", "TCP6 ::1 fd00:96::7 999 80"},
	} {
		got, err := parseHeader("PROXY " + c.line + "\r\n")
		if err != nil || got.to.String() != c.to {
			t.Errorf("%s: got the destination %s and %v, want %s", c.why, got.to, err, c.to)
		}
		want := c.line
		if c.retargeted != "" {
			got.to, want = netip.MustParseAddrPort(c.retargeted), c.want
		}
		if line := string(got.header()); line != "PROXY "+want+"\r\n" {
			t.Errorf("%s: got %q, want %q", c.why, line, want)
		}
	}
}

func TestSplitHeaderOfIPv6(t *testing.T) {
	from, to := netip.MustParseAddr("fd00::1"), netip.MustParseAddr("2001:db8::2")
	header := splitPrefix + "\x21\x00\x24" + string(from.AsSlice()) + string(to.AsSlice()) + "\x03\xe7\x00\x50"
	want := ends{netip.AddrPortFrom(from, 999), netip.AddrPortFrom(to, 80)}
	if got, err := readSplitHeader(strings.NewReader(header)); err != nil || got != want {
		t.Errorf("got %v and %v", got, err)
	}
	if _, err := readSplitHeader(strings.NewReader(splitPrefix + "\x31\x00\xd8")); err == nil {
		t.Error("a header for Unix sockets is accepted")
	}
}

func TestVirtualListenersGetBothFamilies(t *testing.T) {
	for _, c := range []struct{ name, at, want string }{
		{"240.240.0.9_80", "240.240.0.9:80", "2001:2::f0f0:9"},
		{hostload.Routes + "_0", "0.0.0.0:80", "::"},
		{"10.96.0.7_80", "10.96.0.7:80", ""},
		{"fd00:96::7_80", "[fd00:96::7]:80", ""},
	} {
		l := &listenerv3.Listener{Address: loopback.EnvoyAddress(netip.MustParseAddrPort(c.at))}
		if err := inBothFamilies(nil, proxytest.Must(xds.New(c.name, l))(t)).Body.UnmarshalTo(l); err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, more := range l.AdditionalAddresses {
			got += more.GetAddress().GetSocketAddress().GetAddress()
		}
		if got != c.want {
			t.Errorf("%s also listens at %q, want %q", c.name, got, c.want)
		}
	}
}
