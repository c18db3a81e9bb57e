package checks

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule/admission"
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
	switch _, err := admission.IstioAnchors(s.Mesh.Istio, s.Identity); {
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
		Hint:    "remove these aliases from MeshSettings, and list the members in meshClusters or their principals in the policies",
	}}
}

// IstioGateways reports the members whose pods with Istio's sidecar this cluster's clients cannot reach.
func IstioGateways(s *world.Snapshot) []health.Check {
	missing := map[string]bool{}
	for _, i := range s.Imports.All() {
		for _, e := range i.Exporters {
			if e.Remote != nil && s.Identity.IstioGateways[string(e.Cluster)] == nil && slices.ContainsFunc(e.Remote.Slots, admission.IstioBridged) {
				missing[string(e.Cluster)] = true
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return []health.Check{{
		ID: "istio-gateways", Status: health.Warn,
		Message: "clients here cannot reach the exported pods with Istio's sidecar in " + hint.Several(slices.Sorted(maps.Keys(missing)), 5),
		Hint:    "set trustIstio and istioGateways in MeshSettings as in those clusters, until their pods have moved",
	}}
}

// MeshClusters warns of names in meshClusters and istioGateways that no member has. A cluster that joins under one would get its rights.
func MeshClusters(s *world.Snapshot) []health.Check {
	if s.Mesh == nil || s.Trust == nil {
		return nil
	}
	names := slices.AppendSeq(slices.Clone(s.Mesh.Clusters()), maps.Keys(s.Mesh.IstioGateways))
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, member := s.Trust.Member(mesh.ClusterName(name))
		return member
	})
	if len(names) == 0 {
		return nil
	}
	return []health.Check{{
		ID: "mesh-clusters", Status: health.Warn, Message: "MeshSettings names clusters that are not members: " + hint.Several(names, 5),
		Hint: "join them, or correct meshClusters and istioGateways with the names from isthmus cluster list",
	}}
}
