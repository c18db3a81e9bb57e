package dns

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	wire "github.com/miekg/dns"
)

const headless = "db.shop.svc.clusterset.local."

// startHeadless serves a headless import with some pods, db-0 at 10.0.0.0 and so on, and one without any.
func startHeadless(t *testing.T, pods int) (*Server, *net.Resolver) {
	t.Helper()
	vip := netip.MustParseAddr("240.240.0.9")
	single := map[string]netip.Addr{
		headless: vip, "empty.shop.svc.clusterset.local": vip, "above.shop.svc.clusterset.local": vip, "a.west.above.shop.svc.clusterset.local": vip,
	}
	records := Records{
		Addresses: map[string][]netip.Addr{"EMPTY.shop.svc.clusterset.local": nil, "above.shop.svc.clusterset.local": nil},
		Services:  map[string][]Service{},
	}
	for i := range pods {
		name, address := fmt.Sprintf("db-%d.west.%s", i, headless), netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
		single[name] = address
		records.Addresses[headless] = append(records.Addresses[headless], address, address)
		records.Services["_sql._tcp."+headless] = append(records.Services["_sql._tcp."+headless], Service{name, 5432}, Service{name, 5432})
	}
	s := start(t, Config{Kubernetes: true}, false)
	s.SetRecords(single, records)
	return s, &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, s.Addr().String())
	}}
}

func TestRecordsTakePrecedenceOverSingleAddresses(t *testing.T) {
	s, _ := startHeadless(t, 1)
	const noData, noName = "NOERROR aa soa=clusterset.local.", "NXDOMAIN aa soa=clusterset.local."
	for _, c := range []struct {
		name      string
		qtype     uint16
		want, why string
	}{
		{headless, wire.TypeA, "NOERROR 10.0.0.0 aa", "the pod replaces the VIP, and is listed once"},
		{headless, wire.TypeAAAA, noData, "pods have only IPv4 addresses"},
		{"db-0.west." + headless, wire.TypeA, "NOERROR 10.0.0.0 aa", "a pod's own name"},
		{"db-0.west." + headless, wire.TypeSRV, noData, "a pod has no SRV record"},
		{"db-1.west." + headless, wire.TypeA, noName, "no such pod"},
		{"_sql._tcp." + headless, wire.TypeA, noData, "the name has only SRV records"},
		{"_tcp." + headless, wire.TypeSRV, noData, "a parent of SRV records"},
		{"_web._tcp." + headless, wire.TypeSRV, noName, "no such port"},
		{"empty.shop.svc.clusterset.local", wire.TypeA, noName, "no ready pod"},
		{"above.shop.svc.clusterset.local", wire.TypeA, noData, "no address, but a name below it"},
	} {
		if got := summary(lookup(t, s, "udp", question(c.name, c.qtype))); got != c.want {
			t.Errorf("%s %s: got %q, want %q: %s", wire.TypeToString[c.qtype], c.name, got, c.want, c.why)
		}
	}
}

func TestSRVResponseHasTargetAddressesIfTheyFit(t *testing.T) {
	for pods, wantExtra := range map[int]int{1: 1, 3: 3, 7: 0} {
		s, _ := startHeadless(t, pods)
		reply := lookup(t, s, "udp", question("_SQL._tcp."+headless, wire.TypeSRV))
		if reply.Truncated || len(reply.Answer) != pods || len(reply.Extra) != wantExtra {
			t.Errorf("%d pods: want all SRV records, %d addresses and no truncation, got\n%v", pods, wantExtra, reply)
		}
		for _, r := range reply.Extra {
			if a := r.(*wire.A); a.Hdr.Name != fmt.Sprintf("db-%d.west.%s", a.A.To4()[3], headless) {
				t.Errorf("%d pods: wrong address %v", pods, a)
			}
		}
	}
}

func TestLargeResponsesAreTruncatedOverUDPAndCompleteOverTCP(t *testing.T) {
	const pods = 512
	s, resolver := startHeadless(t, pods)
	for name, qtype := range map[string]uint16{headless: wire.TypeA, "_sql._tcp." + headless: wire.TypeSRV} {
		if reply := lookup(t, s, "udp", question(name, qtype)); !reply.Truncated || len(reply.Answer) == 0 {
			t.Errorf("%s over UDP: truncated %t with %d records", name, reply.Truncated, len(reply.Answer))
		}
		if reply := lookup(t, s, "tcp", question(name, qtype)); reply.Truncated || len(reply.Answer) != pods {
			t.Errorf("%s over TCP: truncated %t with %d records, want %d", name, reply.Truncated, len(reply.Answer), pods)
		}
	}
	if got, err := resolver.LookupNetIP(t.Context(), "ip", headless); err != nil || len(got) != pods {
		t.Errorf("Go's resolver found %d addresses (%v), want %d", len(got), err, pods)
	}
	_, got, err := resolver.LookupSRV(t.Context(), "sql", "tcp", headless)
	if err != nil || len(got) != pods || !slices.ContainsFunc(got, func(r *net.SRV) bool { return r.Target == "db-7.west."+headless && r.Port == 5432 }) {
		t.Errorf("Go's resolver found %d SRV records (%v), want %d with db-7 at port 5432", len(got), err, pods)
	}
}

func TestEveryAddressComesFirstSometimes(t *testing.T) {
	s, _ := startHeadless(t, 3)
	first := map[string]int{}
	for range 100 { // an address is missed with a probability below 1e-17
		first[lookup(t, s, "udp", question(headless, wire.TypeA)).Answer[0].(*wire.A).A.String()]++
	}
	if len(first) != 3 {
		t.Errorf("first addresses: %v, want all three", first)
	}
}

func TestInvalidRecordsAreIgnored(t *testing.T) {
	address := netip.MustParseAddr("10.0.0.1")
	table, unusable := newTable("shop", ownZones, nil, Records{
		Addresses: map[string][]netip.Addr{"a..b": {address}, headless: {{}, address}},
		Services:  map[string][]Service{"": {{headless, 1}}, headless: {{"a..b", 1}, {headless, 2}}},
	})
	if len(unusable) != 4 || len(table.sets) != 1 || len(table.sets[headless]) != 1 || len(table.services) != 1 || len(table.services[headless]) != 1 {
		t.Errorf("ignored %q, kept %v and %v", unusable, table.sets, table.services)
	}
}
