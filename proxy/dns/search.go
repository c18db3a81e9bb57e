package dns

import (
	"context"
	"strings"

	wire "github.com/miekg/dns"

	"isthmus.dev/isthmus/proxy/dns/external"
)

// entryOf returns the table's key for a canonical name, which may be a wildcard, or "".
func (t *table) entryOf(name string) string {
	for key := name; name != ""; key = "*." + name {
		if _, ok := t.names[key]; ok {
			return key
		}
		_, name, _ = strings.Cut(name, ".")
	}
	return ""
}

// isForeign reports whether a canonical name has its address from another tenant's ServiceEntry.
func (t *table) isForeign(name string) bool {
	tenant := t.tenants[strings.TrimSuffix(t.entryOf(name), ".")]
	return tenant != "" && tenant != t.namespace
}

// extendsDeclared reports whether a canonical name is a service's full name, or a host of the client's own or a root namespace,
// followed by a domain. An application can have a search list that the agent does not know. Both parts need two labels, so that
// example.com.au is not taken for a search for example.com.
func (t *table) extendsDeclared(name string) bool {
	labels := wire.Split(name)
	for i := 2; i+2 <= len(labels); i++ {
		prefix := name[:labels[i]]
		if t.zone(prefix) != "" || wire.IsSubDomain(clusterZone, prefix) || t.cluster != "" && wire.IsSubDomain("svc."+t.cluster, prefix) {
			return true
		}
		if strings.Count(strings.TrimPrefix(t.entryOf(prefix), "*."), ".") >= 2 && !t.isForeign(prefix) {
			return true
		}
	}
	return false
}

// capturesSearch reports whether another tenant's entry would end a client's search for a different name. A name that exists
// upstream ends the search without the mesh too.
func (s *Server) capturesSearch(ctx context.Context, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, s.config.UpstreamTimeout)
	defer cancel()
	t := s.table.Load()
	return t.isForeign(name+".") && (t.extendsDeclared(name+".") || s.searchGoesOn(ctx, name)) &&
		s.lookupUpstream(ctx, name).Outcome != external.Found
}
