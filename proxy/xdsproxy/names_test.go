package xdsproxy

import (
	"fmt"
	"log/slog"
	"net/netip"
	"testing"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/xds"
)

// printedNames remembers what a name server was given.
type printedNames struct{ text string }

func (n *printedNames) SetTable(addresses map[string]netip.Addr) { n.text = fmt.Sprint(addresses) }

func (n *printedNames) SetRecords(addresses map[string]netip.Addr, records dns.Records) {
	n.text = fmt.Sprint(addresses, records)
}

func TestNameTablesReachTheServerWithoutInvalidEntries(t *testing.T) {
	state := xds.State{}.Apply(xds.NameTableType, []xds.Resource{
		proxytest.Must(xds.New("db", &workloadpb.NameTable{
			Addresses: map[string]string{"db": "240.240.0.1", "bad": "x"},
			Records:   []*workloadpb.AddressRecord{{Name: "db", Addresses: []string{"10.0.0.1", "x", "10.0.0.2"}}},
			Services:  []*workloadpb.ServiceRecord{{Name: "db", Target: "db-0", Port: 5432}, {Name: "db", Target: "db-1", Port: 70000}},
		}))(t),
		proxytest.Must(xds.New("empty", &workloadpb.NameTable{Records: []*workloadpb.AddressRecord{{Name: "empty"}}}))(t),
	}, nil)
	names := &printedNames{}
	p := &publisher{cfg: Config{Names: names, Log: slog.New(slog.DiscardHandler)}}
	p.publishNames(state)
	if want := "map[db:240.240.0.1] {map[db:[10.0.0.1 10.0.0.2] empty:[]] map[db:[{db-0 5432}]] [] map[]}"; names.text != want {
		t.Errorf("got  %s\nwant %s", names.text, want)
	}
}

func TestNameCacheRetainsOnlyNames(t *testing.T) {
	host := &workloadpb.OnDemand{Host: "a", Listeners: []string{"l"}, Routes: []string{"r"}, Names: &workloadpb.NameTable{}}
	r := proxytest.Must(xds.New("a", host))(t)
	var c nameCache
	if _, _, err := c.tables(xds.State{}.Apply(xds.OnDemandType, []xds.Resource{r}, nil)); err != nil {
		t.Fatal(err)
	}
	if got := c[r.Version]; got.Names == nil || got.Host != "" || len(got.Listeners)+len(got.Routes) > 0 {
		t.Errorf("the cache has %v, want only the names", got)
	}
}
