package explain_test

import (
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
)

func TestCallsToIPv6Addresses(t *testing.T) {
	settings := mesh.ObjectName{Kind: "MeshSettings", Namespace: mesh.SystemNamespace, Name: "default"}
	web := mesh.Service{
		Name: name("web"), Selector: map[string]string{"app": "ratings"},
		Address: netip.MustParseAddr("10.96.0.7"), SecondAddress: netip.MustParseAddr("fd00:96::7"),
		Ports: []mesh.Port{{Name: "http", Number: 8080, TargetPort: 8080, Protocol: mesh.HTTP}},
	}
	for _, c := range []struct {
		stack      ipstack.Stack
		host, want string // want is in the listener's reason
		verdict    explain.Verdict
	}{
		{ipstack.IPv6, "ratings", "2001:2::f0f0:909 is the virtual IP of ratings.shop", explain.Forwarded},
		{ipstack.IPv6, "2001:2::f0f0:909", "is the virtual IP of ratings.shop", explain.Forwarded},
		{ipstack.Dual, "240.240.9.9", "240.240.9.9 is the virtual IP of ratings.shop", explain.Forwarded},
		{ipstack.Dual, "FD00:96:0::7", "fd00:96::7 is the virtual IP of web.shop", explain.Forwarded},
		{ipstack.IPv6, "2001:db8::1", "[2001:db8::1]:8080 is not a virtual IP", explain.Forwarded},
		{ipstack.IPv6, "::6", "has no port 8080", explain.NoRoute},
		{ipstack.IPv4, "2001:db8::1", "carry only IPv4", explain.NoRoute},
	} {
		state := east(t).Apply(
			mesh.SetObject{Name: settings, Value: &rule.Object{Name: settings, Mesh: &rule.Mesh{IPStack: c.stack}}},
			mesh.SetObject{Name: object("Service", "web"), Value: &web},
			mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{name("ratings").LocalHost(): netip.MustParseAddr("240.240.9.9")}},
		)
		answer := ask(t, state, explain.Call{From: "caller-eu-a", Namespace: "shop", Host: c.host, Port: 8080})
		if got := step(t, answer, explain.Listener).Reason; answer.Verdict != c.verdict || !strings.Contains(got, c.want) {
			t.Errorf("%s with stack %q: got %s, %q; want %s, %q", c.host, c.stack, answer.Verdict, got, c.verdict, c.want)
		}
	}
}
