package rule

import "isthmus.dev/isthmus/mesh"

// An edge proxy has a certificate but authenticates no client, so policies treat it as a client without identity.

const edgePath = "/ns/" + mesh.SystemNamespace + "/sa/" + mesh.EdgeAccount

// NamesEdge reports whether the identity spells out the edge proxy's service account.
func (id Identity) NamesEdge() bool { return id.Path == edgePath }

// MatchesEdge reports whether the identity matches the edge proxy of some cluster, by name or by a wildcard.
func (id Identity) MatchesEdge() bool { return id.hasPath(edgePath) }

// coversEdge reports whether an allowing wildcard matches an edge proxy. Without a trust domain it means this cluster,
// whose edge proxy is never the client of a local sidecar.
func (id Identity) coversEdge() bool { return id.Domain != "" && id.MatchesEdge() && !id.NamesEdge() }

// TrustsEdge returns the [Principals.TrustEdge] that the guard was resolved with.
func (g Guard) TrustsEdge() bool { return g.trustEdge }
