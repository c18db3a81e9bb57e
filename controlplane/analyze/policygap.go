package analyze

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule/admission"
)

// PolicyGapFix is the fix of [mesh.CodePolicyGap].
var PolicyGapFix = "apply the policies in every cluster that exports the service; " +
	"if the difference is intended, annotate the ServiceExport with " + settings.WaivePolicyGap.Key + "=true"

// PolicyGaps returns a finding for each way in which this cluster and another exporter differ in whether they restrict a service.
// Only the policies count and not the pods' health, so that the findings do not come and go.
func PolicyGaps(s *world.Snapshot, name mesh.ServiceName) []mesh.Finding {
	return policyGaps(s, name, false)
}

// LostPolicies returns the [PolicyGaps] in which this cluster is the stricter one.
func LostPolicies(s *world.Snapshot, name mesh.ServiceName) []mesh.Finding {
	return policyGaps(s, name, true)
}

func policyGaps(s *world.Snapshot, name mesh.ServiceName, onlyOwn bool) (out []mesh.Finding) {
	i, backends := s.Imports.At(name), s.Backends.At(name)
	if i == nil || backends == nil || len(backends.Instances) == 0 { // without pods, there is no summary
		return nil
	}
	own := i.Exporter(s.Identity.Self)
	if own == nil || own.Local.Export.WaivesPolicyGap {
		return nil
	}
	type gap struct {
		policy string
		isOwn  bool
	}
	var gaps []gap
	others, ours := map[gap][]string{}, admission.Decode(own.Admission)
	for _, e := range i.Exporters {
		if e.Remote == nil || !slices.ContainsFunc(e.Remote.Slots, func(k mesh.Slot) bool { return k.Total > 0 }) {
			continue
		}
		theirs, forThem := admission.Decode(e.Admission), ours
		if theirs != nil { // it omits the rules about that cluster's own clients
			forThem = admission.Decode(ours.Public(string(mesh.TrustDomainOf(e.Cluster, s.Identity.Federation))))
		}
		for _, g := range []gap{{admission.Gap(forThem, theirs), true}, {admission.Gap(theirs, ours), false}} {
			if g.policy != "" && others[g] == nil && (g.isOwn || !onlyOwn) {
				gaps = append(gaps, g)
			}
			others[g] = append(others[g], string(e.Cluster))
		}
	}
	object := mesh.ObjectName{Kind: config.KindServiceExport, Namespace: name.Namespace, Name: name.Name}
	for _, g := range gaps[:min(len(gaps), mostListed)] {
		strict, open := hint.Several(others[g], mostListed), string(own.Cluster)
		if g.isOwn {
			strict, open = open, strict
		}
		out = append(out, mesh.Finding{
			Code: mesh.CodePolicyGap, Level: mesh.LevelWarning, Object: object.String(), Path: "metadata.name", Fix: PolicyGapFix,
			Message: fmt.Sprintf("%s is restricted in %s by %.300s but not in %s", name, strict, g.policy, open),
		})
	}
	return out
}
