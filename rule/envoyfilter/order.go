package envoyfilter

import "slices"

// The positions of inserted filters. The check of the client's identity and CORS precede all of them.
const (
	First = iota
	AfterAuthorizer
	AfterJWT
	AfterPolicies
	stages
)

// The names of Istio's filters that end a stage, and of the last filter.
const (
	AuthorizerName = "envoy.filters.http.ext_authz"
	JWTName        = "envoy.filters.http.jwt_authn"
	PoliciesName   = "envoy.filters.http.rbac"
	RouterName     = "envoy.filters.http.router"
)

// istioFilters are the HTTP filters of Istio's gateways and inbound sidecars, in order. Istio omits those that a proxy does not
// need, and then skips the patches that name them. Here they are always anchors, so that no guard is skipped.
var istioFilters = []string{
	"istio.metadata_exchange", AuthorizerName, JWTName, "istio_authn", PoliciesName,
	"envoy.filters.http.grpc_web", "envoy.filters.http.grpc_stats", "istio.alpn", "envoy.filters.http.fault", "envoy.filters.http.cors",
	"istio.stats", RouterName,
}

// IsIstios reports whether Istio itself has a filter of that name.
func IsIstios(name string) bool { return slices.Contains(istioFilters, name) }

// order inserts filters among Istio's, one after the other. One whose anchor is missing comes last.
func order(filters []Filter) (out [stages][]Filter) {
	var chain []Filter // Istio's have no Kind
	for _, name := range istioFilters {
		chain = append(chain, Filter{Name: name})
	}
	for _, f := range filters {
		at := slices.IndexFunc(chain, func(o Filter) bool { return o.Name == f.Anchor && o.Kind != "" })
		if at < 0 {
			at = slices.IndexFunc(chain, func(o Filter) bool { return o.Name == f.Anchor })
		}
		switch {
		case f.Anchor == "":
			at = 0
		case at < 0:
			at = len(chain)
		case f.After:
			at++
		}
		chain = slices.Insert(chain, at, f)
	}
	stage := First
	for _, f := range chain {
		if f.Kind != "" {
			out[stage] = append(out[stage], f)
		} else if f.Name == AuthorizerName || f.Name == JWTName || f.Name == PoliciesName {
			stage++
		}
	}
	return out
}
