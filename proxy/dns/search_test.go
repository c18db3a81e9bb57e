package dns

import (
	"net/netip"
	"slices"
	"testing"

	wire "github.com/miekg/dns"
)

// TestSearchIgnoresOtherTenantsEntries resolves names as a pod with ndots:5 does, while namespace lab has entries in a search domain.
func TestSearchIgnoresOtherTenantsEntries(t *testing.T) {
	const declared, foreign = "240.240.0.1", "240.240.0.2"
	search := []string{"shop.svc.cluster.local", "svc.cluster.local", "cluster.local", "nodes.test"}
	upstream := []netip.AddrPort{zoneServer(t, wire.RcodeNameError,
		"public.example. A 192.0.2.1", "real.example. A 192.0.2.2", "real.example.nodes.test. A 192.0.2.3")}
	for _, config := range []Config{{}, {Upstreams: upstream}, {Upstreams: upstream, Search: search}} {
		config.Namespace = "shop"
		s := start(t, config, false)
		want := map[string]string{
			"web.shop.svc.cluster.local": declared, "web.shop.svc.clusterset.local": declared,
			"own.example": declared, "a.wide.example": declared, "root.example": declared,
			"db": foreign, // nothing else has that name
		}
		if config.Search != nil {
			want["public.example"], want["real.example"] = "192.0.2.1", foreign
		}
		resolve := func(names ...string) string {
			for _, name := range names {
				if answer := lookup(t, s, "udp", question(name, wire.TypeA)).Answer; len(answer) > 0 {
					return answer[0].(*wire.A).A.String()
				}
			}
			return ""
		}
		for name, address := range want {
			for _, host := range []string{name + ".nodes.test", "*.nodes.test"} {
				tenants := map[string]string{
					"web.shop.svc.cluster.local": "", "web.shop.svc.clusterset.local": "", "root.example": "",
					"own.example": "shop", "*.wide.example": "shop", "own.example.au": "lab", host: "lab",
				}
				table := map[string]netip.Addr{}
				for host, tenant := range tenants {
					if table[host] = netip.MustParseAddr(declared); tenant == "lab" {
						table[host] = netip.MustParseAddr(foreign)
					}
				}
				s.SetRecords(table, Records{Tenants: tenants})
				steps := slices.Clone(search)
				for i := range steps {
					steps[i] = name + "." + steps[i]
				}
				if got := resolve(append(steps, name)...); got != address {
					t.Errorf("%+v: %s beside %s: got %q, want %s", config, name, host, got, address)
				}
				if got := resolve("own.example.au"); got != foreign {
					t.Errorf("a host in another top-level domain: got %q", got)
				}
			}
		}
	}
}
