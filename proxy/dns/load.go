package dns

import (
	"context"
	"net/netip"
	"strings"

	wire "github.com/miekg/dns"

	"isthmus.dev/isthmus/mesh"
)

// maxWaiting limits the UDP queries that wait for a host to be loaded. Further ones get SERVFAIL.
const maxWaiting = 2048

// Loader loads hosts into the proxy before a client learns their addresses. Its methods do not block. They return nil if there
// is nothing to wait for.
type Loader interface {
	// LoadHost is called for a name below one of [Records.Domains]. If wait succeeds, the table has the host unless it does not exist.
	LoadHost(host string) (wait func(context.Context) error)
	// LoadAddress is called for each IPv4 address in a response.
	LoadAddress(address netip.Addr) (wait func(context.Context))
}

// SetLoader sets the Loader. It may be called at any time.
func (s *Server) SetLoader(l Loader) { s.loader.Store(&l) }

// hostOf returns the host that a query is about, if it is in a domain whose hosts are loaded on demand.
func (t *table) hostOf(query *wire.Msg) (host string, ok bool) {
	if t == nil || query.Response || query.Opcode != wire.OpcodeQuery || len(query.Question) != 1 || query.Question[0].Qclass != wire.ClassINET {
		return "", false
	}
	name := wire.CanonicalName(query.Question[0].Name)
	if full := t.expand(name); full != "" {
		name = full
	}
	// A pod of a headless import and the SRV records of a port have two more labels.
	const hostLabels = 5
	if labels := wire.Split(name); len(labels) == hostLabels+2 && wire.IsSubDomain(clusterSetZone, name) {
		name = name[labels[2]:]
	}
	service, domain, _ := strings.Cut(name, ".")
	return strings.TrimSuffix(name, "."), t.domains[domain] && mesh.IsLabel(service)
}

// loadHost starts to load the host of a query.
func (s *Server) loadHost(query *wire.Msg) (wait func(context.Context) error) {
	loader := s.loader.Load()
	if host, ok := s.table.Load().hostOf(query); ok && loader != nil {
		return (*loader).LoadHost(host)
	}
	return nil
}

// loadAddresses starts to load the hosts at the addresses of a response.
func (s *Server) loadAddresses(reply *wire.Msg) (waits []func(context.Context)) {
	loader := s.loader.Load()
	for _, record := range reply.Answer {
		if a, ok := record.(*wire.A); ok && loader != nil {
			address, _ := netip.AddrFromSlice(a.A) // an invalid one is in no range
			if wait := (*loader).LoadAddress(address.Unmap()); wait != nil {
				waits = append(waits, wait)
			}
		}
	}
	return waits
}

// respond answers a query. If that takes time, it returns a function that waits and then gives the response; reply is then the
// response for when there is no capacity to wait. Both are nil for a message that gets no response.
func (s *Server) respond(query *wire.Msg, udp bool) (reply *wire.Msg, later func(context.Context) *wire.Msg) {
	wait := s.loadHost(query)
	if wait == nil {
		return s.fromTable(query, udp, true)
	}
	failure, _ := (*table)(nil).reply(query)
	return failure, func(ctx context.Context) *wire.Msg {
		if wait(ctx) != nil {
			return failure // not NXDOMAIN, which clients cache
		}
		reply, later := s.fromTable(query, udp, false)
		if later != nil {
			return later(ctx)
		}
		return reply
	}
}

// fromTable is respond for a query whose host need not be loaded. load is whether to load the addresses that the table gives.
func (s *Server) fromTable(query *wire.Msg, udp, load bool) (reply *wire.Msg, later func(context.Context) *wire.Msg) {
	after := func(ctx context.Context, waits []func(context.Context), reply *wire.Msg) *wire.Msg {
		for _, wait := range waits {
			wait(ctx)
		}
		return reply
	}
	reply, what := s.table.Load().reply(query)
	if what == elsewhere && len(s.config.Upstreams) > 0 {
		return withCode(reply, wire.RcodeServerFailure), func(ctx context.Context) *wire.Msg {
			free, release := s.place()
			if !free {
				return reply
			}
			forwarded := s.forward(ctx, query, reply, udp)
			release()
			return after(ctx, s.loadAddresses(forwarded), forwarded)
		}
	}
	if what == ignored || !load {
		return reply, nil
	}
	if waits := s.loadAddresses(reply); len(waits) > 0 {
		return reply, func(ctx context.Context) *wire.Msg { return after(ctx, waits, reply) }
	}
	return reply, nil
}
