package dns

import (
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	wire "github.com/miekg/dns"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/dns/external"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// zoneServer serves some records, with all address records as additional data. Other names get the code otherwise.
func zoneServer(t *testing.T, otherwise int, zone ...string) netip.AddrPort {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	handler := wire.HandlerFunc(func(w wire.ResponseWriter, query *wire.Msg) {
		reply, q := new(wire.Msg).SetRcode(query, otherwise), query.Question[0]
		for _, line := range zone {
			record, err := wire.NewRR(line)
			switch {
			case err != nil:
				t.Error(err)
			case record.Header().Name == q.Name:
				reply.Rcode = wire.RcodeSuccess
				if record.Header().Rrtype == q.Qtype {
					reply.Answer = append(reply.Answer, record)
				}
			case q.Qtype == wire.TypeSRV && isAddress(record):
				reply.Extra = append(reply.Extra, record)
			}
		}
		_ = w.WriteMsg(reply) // the client reports a loss
	})
	go func() { _ = wire.ActivateAndServe(nil, conn, handler) }() // fails when conn is closed
	return netip.MustParseAddrPort(conn.LocalAddr().String())
}

func TestFailingUpstreamIsSkipped(t *testing.T) {
	working := zoneServer(t, wire.RcodeNameError, "db.example. A 192.0.2.1")
	for code, want := range map[int]int{
		wire.RcodeServerFailure: wire.RcodeSuccess, wire.RcodeRefused: wire.RcodeSuccess,
		wire.RcodeNotImplemented: wire.RcodeSuccess, wire.RcodeNameError: wire.RcodeNameError,
	} {
		failing := zoneServer(t, code)
		for second, want := range map[netip.AddrPort]int{working: want, failing: code} {
			s := start(t, Config{Upstreams: []netip.AddrPort{failing, second}}, true)
			if got := lookup(t, s, "udp", question("db.example", wire.TypeA)).Rcode; got != want {
				t.Errorf("after %s: got %s, want %s", wire.RcodeToString[code], wire.RcodeToString[got], wire.RcodeToString[want])
			}
		}
	}
}

func TestEntryReplacesOnlyAddresses(t *testing.T) {
	upstream := zoneServer(t, wire.RcodeNameError, "db.example. A 192.0.2.1", "db.example. AAAA 2001:db8::1",
		"db.example. TXT text", "_db._tcp.a.wild.example. SRV 1 1 1 db.example.", "six.wild.example. AAAA 2001:db8::2",
		"public.test. A 192.0.2.3")
	s := start(t, Config{Upstreams: []netip.AddrPort{upstream}, Search: []string{"corp.example", "test"}}, false)
	dir, err := store.Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	hosts := s.TrackExternal(external.Config{
		Store: dir, Log: slog.New(slog.DiscardHandler), Translate: func(_, _ netip.Addr, _ bool) error { return nil },
	})
	table, state := map[string]netip.Addr{}, xds.State{}
	for i, host := range []string{"db.example", "*.wild.example", "invented.example", "*.corp.example"} {
		table[host] = netip.AddrFrom4([4]byte{240, 240, 0, byte(i + 1)})
		r, err := xds.New(host, &workloadpb.NameTable{
			Addresses: map[string]string{host: table[host].String()}, EntryPorts: []uint32{80}, EntryResolves: i < 2,
		})
		if err != nil {
			t.Fatal(err)
		}
		state = state.Apply(xds.NameTableType, []xds.Resource{r}, nil)
	}
	s.SetTable(table)
	hosts.Update(state)
	for _, c := range []struct{ why, name, kind, want string }{
		{"the address is replaced", "db.example", "A", "NOERROR 240.240.0.1"},
		{"IPv6 would bypass the rules", "db.example", "AAAA", "NOERROR"},
		{"also under a wildcard", "six.wild.example", "AAAA", "NOERROR"},
		{"other types are forwarded", "db.example", "TXT", `NOERROR "text"`},
		{"without the real addresses of entries", "_db._tcp.a.wild.example", "SRV", "NOERROR 1 1 1 db.example. 192.0.2.3"},
		{"a missing name stays missing", "no.wild.example", "A", "NXDOMAIN"},
		{"for every type", "no.wild.example", "AAAA", "NXDOMAIN"},
		{"an entry with endpoints creates its name", "invented.example", "A", "NOERROR 240.240.0.3"},
		{"for every type", "invented.example", "MX", "NOERROR"},
		{"so does a wildcard with endpoints", "new.corp.example", "A", "NOERROR 240.240.0.4"},
		{"but a search goes on to the bare name", "public.test.corp.example", "A", "NXDOMAIN"},
		{"to the next domain", "public.corp.example", "A", "NXDOMAIN"},
		{"and to the mesh", "web.shop.svc.clusterset.local.corp.example", "A", "NXDOMAIN"},
	} {
		reply := lookup(t, s, "udp", question(c.name, wire.StringToType[c.kind]))
		got := wire.RcodeToString[reply.Rcode]
		for _, record := range append(reply.Answer, reply.Extra...) {
			got += " " + strings.TrimPrefix(record.String(), record.Header().String())
		}
		if got != c.want {
			t.Errorf("%s: %s %s: got %s, want %s", c.why, c.name, c.kind, got, c.want)
		}
	}
}
