package dns

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"testing"

	wire "github.com/miekg/dns"
)

// fakeLoader loads reviews.shop, fails to load down.shop, and records what it is asked for.
type fakeLoader struct {
	server *Server
	mu     sync.Mutex
	asked  []string
}

var loadedDomains = Records{Domains: []string{"shop.svc.cluster.local", "shop.svc.clusterset.local"}}

func (l *fakeLoader) record(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked = append(l.asked, key)
}

func (l *fakeLoader) LoadHost(host string) func(context.Context) error {
	l.record(host)
	return func(context.Context) error {
		switch host {
		case "down.shop.svc.cluster.local":
			return errors.New("unreachable")
		case "reviews.shop.svc.cluster.local":
			l.server.SetRecords(map[string]netip.Addr{host: netip.MustParseAddr("240.240.0.9")}, loadedDomains)
		}
		return nil
	}
}

func (l *fakeLoader) LoadAddress(address netip.Addr) func(context.Context) {
	return func(context.Context) { l.record(address.String()) }
}

func TestQueriesLoadHosts(t *testing.T) {
	outside, _ := upstream(t)
	for _, c := range []struct {
		why, name string
		code      int
		answers   int
		asked     []string
	}{
		{"a full name", "Reviews.shop.svc.cluster.local.", wire.RcodeSuccess, 1, []string{"reviews.shop.svc.cluster.local"}},
		{"a short name", "reviews.shop.", wire.RcodeSuccess, 1, []string{"reviews.shop.svc.cluster.local"}},
		{"a pod of a headless import", "db-0.west.db.shop.svc.clusterset.local.", wire.RcodeNameError, 0, []string{"db.shop.svc.clusterset.local"}},
		{"a failed load must not be cached", "down.shop.svc.cluster.local.", wire.RcodeServerFailure, 0, []string{"down.shop.svc.cluster.local"}},
		{"nor go to the upstream", "down.shop.", wire.RcodeServerFailure, 0, []string{"down.shop.svc.cluster.local"}},
		{"a namespace without hosts needs no control plane", "a.bank.svc.cluster.local.", wire.RcodeNameError, 0, nil},
		{"nor does a search path", "api.example.com.shop.svc.cluster.local.", wire.RcodeNameError, 0, nil},
		{"a domain exists", "shop.svc.cluster.local.", wire.RcodeSuccess, 0, nil},
		{"an upstream's address may be a cluster IP", "example.com.", wire.RcodeSuccess, 1, []string{"192.0.2.1"}},
		{"a ServiceEntry is loaded by its address", "entry.example.", wire.RcodeSuccess, 1, []string{"240.240.0.1"}},
	} {
		for _, network := range []string{"udp", "tcp"} {
			s := start(t, Config{Upstreams: []netip.AddrPort{outside}}, false)
			loader := &fakeLoader{server: s}
			s.SetLoader(loader)
			s.SetRecords(map[string]netip.Addr{"entry.example": netip.MustParseAddr("240.240.0.1")}, loadedDomains)
			reply := lookup(t, s, network, new(wire.Msg).SetQuestion(c.name, wire.TypeA))
			loader.mu.Lock()
			if reply.Rcode != c.code || len(reply.Answer) != c.answers || !slices.Equal(loader.asked, c.asked) {
				t.Errorf("%s, over %s: code %d and %d answers after loading %q, want %d, %d and %q", c.why, network, reply.Rcode, len(reply.Answer), loader.asked, c.code, c.answers, c.asked)
			}
			loader.mu.Unlock()
		}
	}
}
