package dns

import (
	"context"
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"
	"time"

	wire "github.com/miekg/dns"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/dns/external"
)

// A ServiceEntry replaces only the address records of its hosts. The upstream servers remain responsible for the rest.

// TrackExternal makes the server record the addresses that it gives for the hosts of ServiceEntries. It is for the proxy's
// agent, and sets cfg.Lookup. It returns nil if the server has no upstreams, so that no name has a real address.
func (s *Server) TrackExternal(cfg external.Config) *external.Hosts {
	if len(s.upstreams()) == 0 {
		return nil
	}
	cfg.Lookup = s.lookupUpstream
	hosts := external.New(cfg)
	s.external.Store(hosts)
	return hosts
}

// isEntry reports whether a canonical name has its address from a ServiceEntry.
func (t *table) isEntry(name string) bool {
	if t == nil {
		return false
	}
	if _, short := t.names[t.expand(name)]; short || wire.IsSubDomain(clusterZone, name) || t.zone(name) != "" {
		return false
	}
	addresses, _ := t.addressesOf(name)
	return len(addresses) == 1 && mesh.Virtual.Contains(ipstack.Stored(addresses[0]))
}

// relay is forward within the limit of concurrent queries.
func (s *Server) relay(ctx context.Context, query *wire.Msg, udp bool) *wire.Msg {
	failure, _ := (*table)(nil).reply(query)
	free, release := s.place()
	if !free {
		return failure
	}
	defer release()
	return s.forward(ctx, query, failure, udp)
}

// lookupUpstream is external.Config.Lookup.
func (s *Server) lookupUpstream(ctx context.Context, name string) (answer external.Answer) {
	for _, kind := range addressTypes(s.config.IPStack) {
		answer = s.lookupType(ctx, name, kind)
		if answer.Outcome != external.Missing {
			break
		}
	}
	return answer
}

func (s *Server) lookupType(ctx context.Context, name string, kind uint16) external.Answer {
	query := new(wire.Msg).SetQuestion(wire.Fqdn(name), kind)
	reply := s.relay(ctx, query, true)
	if reply.Truncated && !slices.ContainsFunc(reply.Answer, isAddress) {
		reply = s.relay(ctx, query, false)
	}
	if reply.Rcode != wire.RcodeSuccess && reply.Rcode != wire.RcodeNameError {
		return external.Answer{Outcome: external.Failed}
	}
	answer := external.Answer{Outcome: external.Missing, TTL: ttl * time.Second}
	for _, record := range reply.Answer {
		answer.TTL = min(answer.TTL, time.Duration(record.Header().Ttl)*time.Second)
		if a := addressIn(record); record.Header().Rrtype == kind && s.config.IPStack.Carries(a) {
			answer.Outcome = external.Found
			answer.Addresses = append(answer.Addresses, a)
		}
	}
	return answer
}

func isAddress(record wire.RR) bool {
	return record.Header().Rrtype == wire.TypeA || record.Header().Rrtype == wire.TypeAAAA
}

// answerEntry responds to a query for a name of a ServiceEntry. local is the table's response.
func (s *Server) answerEntry(ctx context.Context, query, local *wire.Msg, udp bool) *wire.Msg {
	question := query.Question[0]
	name := strings.TrimSuffix(wire.CanonicalName(question.Name), ".")
	hosts := s.external.Load()
	var entry *external.Entry
	if hosts != nil {
		entry = hosts.Entry(name)
	}
	if len(s.upstreams()) == 0 {
		entry = nil
	} else if question.Qtype != wire.TypeA && question.Qtype != wire.TypeAAAA && question.Qtype != wire.TypeANY {
		reply := s.relay(ctx, query, udp)
		followsUpstream := entry != nil && entry.Wildcard() && entry.Resolves
		if reply.Rcode == wire.RcodeNameError && !followsUpstream {
			return local // a cache would conclude that the name has no address either
		}
		return reply
	}
	address, outcome, tracked := netip.Addr{}, external.Failed, entry != nil && len(entry.Ports) > 0
	if tracked {
		address, outcome = hosts.Resolve(ctx, name, entry)
	}
	switch {
	case outcome != external.Found && s.capturesSearch(ctx, name):
		local.Answer = nil
		return withCode(local, wire.RcodeNameError)
	case !tracked:
		return local
	case !address.IsValid() && outcome == external.Failed:
		local.Answer = nil
		return withCode(local, wire.RcodeServerFailure)
	case !address.IsValid(), outcome == external.Missing && entry.Wildcard() && s.searchGoesOn(ctx, name):
		reply := s.relay(ctx, query, udp)
		if !slices.ContainsFunc(reply.Answer, bypassesEntry) {
			return reply
		}
		address = entry.VIP
	}
	local.Answer = addressRecords(question, s.entryForms(address, outcome))
	return local
}

// bypassesEntry reports whether a record would let a client reach another machine without an entry's rules.
func bypassesEntry(record wire.RR) bool {
	switch r := record.(type) {
	case *wire.A:
		return !r.A.IsLoopback() && !r.A.IsLinkLocalUnicast()
	case *wire.AAAA:
		return !r.AAAA.IsLoopback()
	}
	return false
}

// searchGoesOn reports whether a name looks like one step through the search list, and a later step has an address. A wildcard
// that covers a search domain would otherwise capture every name.
func (s *Server) searchGoesOn(ctx context.Context, name string) bool {
	t := s.table.Load()
	exists := func(candidate string) bool {
		if wait := s.loadHost(new(wire.Msg).SetQuestion(candidate, wire.TypeA)); wait != nil {
			_ = wait(ctx) // after a failure, the table decides as it is
		}
		loaded := s.table.Load()
		_, exact := loaded.names[candidate]
		_, short := loaded.names[loaded.expand(candidate)]
		declared := t.isForeign(name+".") && t.isEntry(candidate) && !t.isForeign(candidate)
		return exact || short || declared || s.lookupUpstream(ctx, candidate).Outcome == external.Found
	}
	for i, domain := range s.config.Search {
		prefix, ok := strings.CutSuffix(name+".", "."+wire.CanonicalName(domain))
		if !ok {
			continue
		}
		if _, listed := t.addressesOf(prefix + "."); listed || t.zone(prefix+".") != "" || exists(prefix+".") {
			return true
		}
		for _, later := range s.config.Search[i+1:] {
			if exists(prefix + "." + wire.CanonicalName(later)) {
				return true
			}
		}
	}
	return false
}

// forwardReverse is forward, but answers a reverse query for an entry's virtual IP with the names of its real address.
// Kerberos clients derive the server's principal from those.
func (s *Server) forwardReverse(ctx context.Context, query, fallback *wire.Msg, udp bool) *wire.Msg {
	asked := query.Question[0].Name
	to, ok := s.external.Load().At(ipstack.Stored(reversedAddress(asked)))
	if !ok || !to.Real.IsValid() {
		return s.forward(ctx, query, fallback, udp)
	}
	translated := query.Copy()
	translated.Question[0].Name, _ = wire.ReverseAddr(to.Real.String()) // the address is valid
	reply := s.forward(ctx, translated, fallback, udp)
	reply.Question, reply.Ns = query.Question, nil
	for _, record := range reply.Answer {
		if strings.EqualFold(record.Header().Name, translated.Question[0].Name) {
			record.Header().Name = asked
		}
	}
	return reply
}

// reversedAddress returns the address of a name below in-addr.arpa or ip6.arpa. It is invalid for other names.
func reversedAddress(name string) netip.Addr {
	if digits, ok := strings.CutSuffix(wire.CanonicalName(name), ".ip6.arpa."); ok {
		nibbles := strings.Split(digits, ".")
		slices.Reverse(nibbles)
		if raw, err := hex.DecodeString(strings.Join(nibbles, "")); err == nil && len(raw) == 16 && len(nibbles) == 32 {
			return netip.AddrFrom16([16]byte(raw))
		}
	}
	text, ok := strings.CutSuffix(wire.CanonicalName(name), ".in-addr.arpa.")
	address, err := netip.ParseAddr(text)
	if !ok || err != nil || !address.Is4() {
		return netip.Addr{}
	}
	raw := address.As4()
	slices.Reverse(raw[:])
	return netip.AddrFrom4(raw)
}

// withoutHost responds to a query whose host could not be loaded. A name of two labels need not be SERVICE.NAMESPACE: it can be
// external. Only a response that the name exists replaces failure.
func (s *Server) withoutHost(ctx context.Context, query, failure *wire.Msg, udp bool) *wire.Msg {
	host, _ := s.table.Load().hostOf(query)
	hosts := s.external.Load()
	if wire.CountLabel(query.Question[0].Name) != 2 || hosts == nil || !hosts.MayForward(host) {
		return failure
	}
	reply, later := s.fromTable(query, udp, false)
	if later != nil {
		reply = later(ctx)
	}
	if reply.Rcode != wire.RcodeSuccess {
		return failure
	}
	return reply
}
