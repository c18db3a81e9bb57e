package checks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/internal/istiopeers"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/mesh"
)

// istioRootWarning is how long before the last of Istio's roots expires the check warns.
const istioRootWarning = 30 * 24 * time.Hour

// IstioTrust reports whether the setting trustIstio has an effect. It returns no check without that setting.
func IstioTrust(s *world.Snapshot, now time.Time) []health.Check {
	if s.Mesh == nil || s.Mesh.Istio == nil || s.Identity == nil {
		return nil
	}
	var expiry time.Time
	for _, root := range s.Mesh.Istio.Certificates() {
		if root.NotAfter.After(expiry) {
			expiry = root.NotAfter
		}
	}
	const renew = "add Istio's current root to trustIstio in MeshSettings, or remove that field; isthmus migrate prints it"
	check, date := health.Check{ID: "istio-trust", Status: health.Fail, Hint: renew}, expiry.UTC().Format(time.DateOnly)
	switch _, err := istiopeers.Anchors(s.Mesh.Istio, s.Identity); {
	case err != nil:
		check.Message = "trustIstio in MeshSettings has no effect: " + err.Error()
		check.Hint = "name the trustDomain of Istio's meshConfig, which must differ from those of members and links"
	case !expiry.After(now):
		check.Message = "Istio's root certificate expired on " + date + ", so mTLS with its sidecars fails"
	case expiry.Sub(now) < istioRootWarning:
		check.Status, check.Message = health.Warn, "Istio's root certificate expires on "+date
	default:
		check.Status, check.Hint = health.OK, ""
		check.Message = fmt.Sprintf("the workloads of trust domain %s count as this cluster's", s.Mesh.Istio.Domain)
	}
	return []health.Check{check}
}

// MemberAliases warns of trustDomainAliases that name other members. Istio's meshConfig needs those during a move, so they
// are easily copied.
func MemberAliases(s *world.Snapshot) []health.Check {
	if s.Mesh == nil || s.Trust == nil {
		return nil
	}
	var domains []string
	for _, m := range s.Trust.Members {
		if domain := string(mesh.TrustDomainOf(m.Name, s.Trust.Federation)); m.Name != s.Trust.Self && slices.Contains(s.Mesh.Aliases, domain) {
			domains = append(domains, domain)
		}
	}
	if len(domains) == 0 {
		return nil
	}
	return []health.Check{{
		ID: "member-aliases", Status: health.Warn,
		Message: "trustDomainAliases names other members, so policies admit their workloads as this cluster's: " + strings.Join(domains, ", "),
		Hint:    "remove these aliases from MeshSettings, and name the members' principals in the policies that should admit them",
	}}
}
