package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// A moved pod has a new trust domain. Istio applies trustDomainAliases only to principals of five parts, and never to a
// DestinationRule's subjectAltNames. Every other name needs a twin in our trust domain, or Istio's proxies stop matching the pod.

// stepTwin is no step, because the user edits the objects. The steps that prepare a move do not wait for it.
const stepTwin = "twin"

// checkTwins blocks every move while a name lacks a twin.
func (p *planner) checkTwins() {
	if !p.hasIstio || p.input.InCluster && p.meshPods == 0 {
		return
	}
	for _, o := range slices.Concat(p.byKind[config.KindAuthorizationPolicy], p.byKind[config.KindDestinationRule]) {
		identityLists(o.fields["spec"], "spec", func(path string, names []string) {
			for _, name := range names {
				if twins := p.missingTwins(name, names); len(twins) > 0 {
					p.await(stepTwin, mesh.Finding{
						Code: codeTrust, Level: mesh.LevelError, Object: o.id(), Path: path,
						Message: fmt.Sprintf("Istio does not apply %s to %q, so its proxies would not match a moved pod", aliasesKey, name),
						Fix:     `add "` + strings.Join(twins, `", "`) + `" to that list`,
					})
				}
			}
		})
	}
}

// identityLists visits the lists of workload identities below a value.
func identityLists(value any, path string, visit func(path string, names []string)) {
	items, _ := value.([]any)
	for i, item := range items {
		identityLists(item, fmt.Sprintf("%s[%d]", path, i), visit)
	}
	object, _ := value.(fields)
	for _, key := range slices.Sorted(maps.Keys(object)) {
		if key == "principals" || key == "notPrincipals" || key == "subjectAltNames" || object["key"] == "source.principal" {
			visit(path+"."+key, texts(list(object, key)))
		} else {
			identityLists(object[key], path+"."+key, visit)
		}
	}
}

// missingTwins returns the twins of a name that its list lacks. Until the user has named our trust domain, any other counts.
func (p *planner) missingTwins(name string, listed []string) (twins []string) {
	id, isServer := strings.CutPrefix(name, "spiffe://")
	prefix, isPattern := strings.CutSuffix(id, "*")
	scheme, domain := strings.TrimSuffix(name, id), p.first().domain()
	rest, inDomain := strings.CutPrefix(id, domain+"/")
	if isPattern && prefix != "" && strings.HasPrefix(domain, prefix) {
		rest, inDomain = "*", true
	}
	if !inDomain || !isServer && (!isPattern || strings.Count(id, "/") == 4) {
		return nil
	}
	for _, own := range p.trustDomains() {
		twin, unnamed := scheme+own+"/"+rest, strings.HasSuffix(own, ".FEDERATION")
		if !slices.ContainsFunc(listed, func(other string) bool {
			_, path, _ := strings.Cut(strings.TrimPrefix(other, scheme), "/")
			return other == twin || unnamed && other != name && path == rest
		}) {
			twins = append(twins, twin)
		}
	}
	return twins
}
