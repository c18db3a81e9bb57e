package dns

import (
	"context"
	"net/netip"
	"strings"

	wire "github.com/miekg/dns"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// maxWaiting limits the queries that wait for a host to be loaded.
const maxWaiting = 2048

// Loader loads hosts into the proxy before a client learns their addresses. Its methods do not block. They return nil if there
// is nothing to wait for.
type Loader interface {
	// LoadHost is called for a name below one of [Records.Domains]. If wait succeeds, the table has the host unless it does not exist.
	LoadHost(host string) (wait func(context.Context) error)
	// LoadAddress is called for each address in a response. A virtual IP has its IPv4 form.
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
		if address := addressIn(record); s.config.IPStack.Carries(address) && loader != nil {
			if wait := (*loader).LoadAddress(ipstack.Stored(address)); wait != nil {
				waits = append(waits, wait)
			}
		}
	}
	return waits
}

// respond answers a query. If that takes time, it returns instead a function that waits and gives the response, which the caller
// must call. Both results are nil for a message that gets no response.
func (s *Server) respond(query *wire.Msg, udp bool) (reply *wire.Msg, later func(context.Context) *wire.Msg) {
	wait := s.loadHost(query)
	if wait == nil {
		return s.fromTable(query, udp, true)
	}
	failure, _ := (*table)(nil).reply(query) // SERVFAIL, because clients cache NXDOMAIN
	if !s.waiting.TryAcquire(1) {
		return failure, nil
	}
	return nil, func(ctx context.Context) *wire.Msg {
		defer s.waiting.Release(1)
		if wait(ctx) != nil {
			return s.withoutHost(ctx, query, failure, udp)
		}
		reply, later := s.fromTable(query, udp, false)
		if later != nil {
			return later(ctx)
		}
		return reply
	}
}

// fromTable is respond for a query whose host need not be loaded. load is whether to load the addresses that the table gives.
func (s *Server) fromTable(query *wire.Msg, udp, load bool) (*wire.Msg, func(context.Context) *wire.Msg) {
	t := s.table.Load()
	reply, what := t.reply(query)
	if what == ignored {
		return nil, nil
	}
	entry := reply.Rcode == wire.RcodeSuccess && t.isEntry(wire.CanonicalName(query.Question[0].Name))
	if entry && (len(s.upstreams()) > 0 || t.isForeign(wire.CanonicalName(query.Question[0].Name))) {
		if !s.waiting.TryAcquire(1) {
			failure, _ := (*table)(nil).reply(query)
			return failure, nil
		}
		return nil, func(ctx context.Context) *wire.Msg {
			defer s.waiting.Release(1)
			return s.awaitAddresses(ctx, s.answerEntry(ctx, query, reply, udp))
		}
	}
	if what != elsewhere || len(s.upstreams()) == 0 {
		if load {
			return s.afterAddresses(reply)
		}
		return reply, nil
	}
	free, release := s.place()
	if !free {
		return withCode(reply, wire.RcodeServerFailure), nil
	}
	return nil, func(ctx context.Context) *wire.Msg {
		forwarded := s.forwardReverse(ctx, query, reply, udp)
		release()
		return s.awaitAddresses(ctx, forwarded)
	}
}

// awaitAddresses is afterAddresses for a caller that may wait.
func (s *Server) awaitAddresses(ctx context.Context, reply *wire.Msg) *wire.Msg {
	if _, later := s.afterAddresses(reply); later != nil {
		return later(ctx)
	}
	return reply
}

// afterAddresses loads the hosts at the addresses of a response, and returns the response as respond does.
func (s *Server) afterAddresses(reply *wire.Msg) (*wire.Msg, func(context.Context) *wire.Msg) {
	waits := s.loadAddresses(reply)
	if len(waits) == 0 || !s.waiting.TryAcquire(1) {
		return reply, nil
	}
	return nil, func(ctx context.Context) *wire.Msg {
		defer s.waiting.Release(1)
		for _, wait := range waits {
			wait(ctx)
		}
		return reply
	}
}
