package proxyserver

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/proxies/xdsserver"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// Served returns the snapshot that proxies are served, or nil.
func (l *Leader) Served() *world.Snapshot { return l.XDS.Plan().Snapshot() }

// Acknowledged reports whether an ingress gateway's Envoy has accepted the listeners, routes and certificates that it has in a
// snapshot that Served returned. Versions are content hashes, so this also holds for a gateway that another replica serves.
func (l *Leader) Acknowledged(s *world.Snapshot, gateway mesh.WorkloadName) bool {
	plan, id := l.XDS.Plan(), mesh.ProxyID{Kind: mesh.Ingress, Namespace: gateway.Namespace, Instance: gateway.Name}
	facts, reporting := l.Tracker.Facts(gateway)
	all := l.XDS.Status()
	at := slices.IndexFunc(all, func(p xdsserver.ProxyStatus) bool { return p.ID == id && p.Connected })
	if now := plan.Snapshot(); at < 0 || !reporting || now == nil || !now.Fronts.Same(s.Fronts) || !now.Secrets.Same(s.Secrets) {
		return false
	}
	state, own := plan.For(id, build.Own{})
	return !own.Incomplete() && !slices.ContainsFunc([]string{xds.ListenerType, xds.RouteType, xds.SecretType}, func(t string) bool {
		status := all[at].Type(t)
		return state.Len(t) > 0 && (!status.Synced || status.Acked != state.Version(t) || slices.Contains(facts.Behind, t))
	})
}

// Plan is what the proxies are served.
func (l *Leader) Plan() build.Plan { return l.XDS.Plan() }

// Lacks reports whether a sidecar that loads hosts on demand has not loaded one.
func (l *Leader) Lacks(id mesh.ProxyID, host mesh.Host) bool { return l.XDS.Lacks(id, host) }
