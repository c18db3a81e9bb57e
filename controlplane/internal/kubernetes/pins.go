package kubernetes

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/proxytags"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
)

// These match the versions that proxies report; see docs/reference/compatibility.md. A pin may go back to 0.5.0.
var (
	oldestPin      = regexp.MustCompile(`bd364d8b|^v?0\.5\.0$`)
	earlierRelease = regexp.MustCompile(`^v?0\.[0-4]\.|^(afcd4a57|24c33dad|7f4d5442|733aa107)`)
)

// checkPins reports what the pinned proxies lack. Its proxy-versions replaces the general check, which would ask for their restart.
func checkPins(s *world.Snapshot, pins *proxytags.Pins, own string, proxies []*adminpb.Proxy) []health.Check {
	if len(pins.Rows()) == 0 {
		return nil
	}
	var unpinned []string
	lacking := map[string][]string{}
	for _, p := range proxies {
		version := p.GetVersion()
		if !p.GetConnected() || version == "" || version == own {
			continue
		}
		namespace, name, _ := strings.Cut(p.GetInstance(), "/")
		w := s.Workloads.At(mesh.WorkloadName{Namespace: namespace, Name: name})
		pinned := pins.Tag(namespace) != "" && (w == nil || !w.Machine)
		oldest := oldestPin.MatchString(version)
		tooOld := !oldest && earlierRelease.MatchString(version)
		if !pinned || tooOld {
			unpinned = append(unpinned, fmt.Sprintf("%s (%s)", p.GetInstance(), version))
		}
		if pinned && w != nil && (oldest || tooOld) {
			for _, feature := range missingFeatures(s, w) {
				lacking[feature] = append(lacking[feature], p.GetInstance())
			}
		}
	}
	versions := health.Check{ID: "proxy-versions", Status: health.OK, Message: "every proxy that is not pinned runs version " + own}
	if len(unpinned) > 0 {
		versions.Status = health.Warn
		versions.Message = fmt.Sprintf("the control plane is version %s, but these proxies run another version: %s", own, several.Of(unpinned, 3))
		versions.Hint = "restart the workloads; proxy.tags supports no release before 0.5.0, and does not apply to machines"
	}
	return []health.Check{versions, featuresCheck(lacking)}
}

// missingFeatures lists what the configuration asks of a workload's agent, and one of 0.5.0 cannot do.
func missingFeatures(s *world.Snapshot, w *mesh.Workload) (features []string) {
	if s.Mesh != nil && hasDNSName(s.Mesh.IstioGateways) {
		features = append(features, "istioGateways with a DNS name (they may keep avoiding such a gateway after its outage)")
	}
	if w.Ingress {
		return features
	}
	if s.Mesh.ProtocolSettings().RouteByHost {
		features = append(features, "routeByHost (they route by address, without the named host's routes or TLS)")
	}
	for name, policy := range s.Originating.All() {
		if s.UsesCredentials(w, policy) {
			features = append(features, fmt.Sprintf("credentialName in %s (their connections to its host fail)", name))
		}
	}
	return features
}

func hasDNSName(gateways map[string][]string) bool {
	return slices.ContainsFunc(slices.Concat(slices.Collect(maps.Values(gateways))...), func(address string) bool {
		_, err := netip.ParseAddrPort(address)
		return err != nil
	})
}

// featuresCheck reports the pods that lack each feature.
func featuresCheck(lacking map[string][]string) health.Check {
	const others = "docs/operations/upgrade.md#older-proxies lists the other differences"
	if len(lacking) == 0 {
		return health.Check{ID: "proxy-features", Status: health.OK, Message: "no object needs a feature that a pinned proxy lacks; " + others}
	}
	var parts []string
	for _, feature := range slices.Sorted(maps.Keys(lacking)) {
		parts = append(parts, feature+": "+several.Of(lacking[feature], 3))
	}
	return health.Check{
		ID: "proxy-features", Status: health.Warn, Message: "pinned proxies lack " + strings.Join(parts, "; and "),
		Hint: `set their namespaces to "" in proxy.tags, and restart the pods; ` + others,
	}
}
