package xdsserver

import (
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// Bounds of a relief; docs/design/xds.md#slow-sidecars gives the reasons.
const (
	// large is the size of some twenty endpoints, in bytes. Fewer cost little, and all of them may be others within seconds.
	large = 2 << 10
	// short is how long a proxy that is short of a processor takes for endpoints; others take some milliseconds.
	short = 200 * time.Millisecond
	// longestRest is how old endpoints may be at such a proxy's first call of their service.
	longestRest = 20 * time.Second
	// maxCalled bounds the services that are remembered of a proxy; one that calls as many is taken to call all.
	maxCalled = 256
)

// relief spares a proxy that is short of a processor the endpoints of large services that it does not call. Each pod that comes or goes
// is work for every sidecar; where that makes probes fail, pods come and go for ever. Times are given. Owned by its stream.
type relief struct {
	calls func(mesh.ServiceName) bool

	nonce string        // of a response with such endpoints that is not answered yet
	since time.Time     // when it was sent
	rest  time.Duration // after the last one: the longest if it was answered late, else half of the one before
	until time.Time     // when that is over
}

// spare tells whether a proxy can do for a while with an older version of endpoints.
func (r *relief) spare(endpoints xds.Resource) bool {
	if len(endpoints.Body.GetValue()) < large {
		return false
	}
	whole, _, _ := strings.Cut(endpoints.Name, "@")
	_, _, host, _ := translate.ClusterParts(whole)
	service, _, ok := mesh.ParseHost(host)
	return ok && !r.calls(service)
}

// later is xds.Config.Later.
func (r *relief) later(endpoints xds.Resource, now time.Time) bool {
	return now.Before(r.until) && r.spare(endpoints)
}

func (r *relief) sent(response xds.Response, now time.Time) {
	if response.TypeURL == xds.EndpointType && slices.ContainsFunc(response.Resources, r.spare) {
		r.nonce, r.since = response.Nonce, now
	}
}

func (r *relief) asked(request xds.Request, now time.Time) {
	if r.nonce == "" || request.Nonce != r.nonce {
		return
	}
	switch r.rest /= 2; {
	case now.Sub(r.since) >= short:
		r.rest = longestRest
	case r.rest < time.Second || now.Sub(r.until) > longestRest: // or it is long ago
		r.rest = 0
	}
	r.nonce, r.until = "", now.Add(r.rest)
}

// Called notes that a proxy calls a host: the endpoints of that service never wait for it.
func (s *Server) Called(id mesh.ProxyID, host mesh.Host) {
	service, _, ok := mesh.ParseHost(host)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.proxies[id]; ok && p != nil && len(p.called) < maxCalled {
		p.called[service] = true
	}
}

func (s *Server) calls(p *proxy, service mesh.ServiceName) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p.called[service] || len(p.called) == maxCalled
}
