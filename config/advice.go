package config

import (
	"encoding/json"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"istio.io/api/annotation"

	"isthmus.dev/isthmus/mesh"
)

// advise reports the values of a valid object that Istio's validation accepts with a warning. Each kind of value is reported
// once, so that advice never crowds out errors.
func (m *maker) advise() {
	if m.producer != nil {
		return // the exporting cluster reports them
	}
	m.emptySelector()
	switch m.item.Kind {
	case KindService:
		m.istioAnnotations()
	case KindVirtualService:
		m.deprecated("mirrorPercentage.value", "spec.http.*.mirrorPercent")
		m.deprecated("percentage.value", "spec.http.*.fault.delay.percent")
		m.addressAsSNI()
		m.dottedGateway()
	case KindDestinationRule:
		const size = "loadBalancer.consistentHash.minimumRingSize"
		m.deprecated("ringHash.minimumRingSize", "spec.trafficPolicy."+size, "spec.trafficPolicy.portLevelSettings.*."+size,
			"spec.subsets.*.trafficPolicy."+size, "spec.subsets.*.trafficPolicy.portLevelSettings.*."+size)
	case KindGateway:
		m.cipherSuites()
	case KindSidecar:
		m.redundantEgress()
	case KindServiceEntry:
		m.sharedAddresses()
	case KindRequestAuthentication:
		m.privateKeys()
	}
}

// nodesAt yields the values at a dotted path, in which * stands for every element of a list, with the steps that lead to them.
func (m *maker) nodesAt(path string) iter.Seq2[[]any, *yaml.Node] {
	return func(yield func([]any, *yaml.Node) bool) {
		var walk func(n *yaml.Node, steps []any, rest []string) bool
		walk = func(n *yaml.Node, steps []any, rest []string) bool {
			switch {
			case n == nil || n.Tag == "!!null":
				return true
			case len(rest) == 0:
				return yield(steps, n)
			case rest[0] != "*":
				return walk(childOf(n, rest[0]), append(slices.Clip(steps), rest[0]), rest[1:])
			}
			for i, element := range n.Content {
				if !walk(element, append(slices.Clip(steps), i), rest[1:]) {
					return false
				}
			}
			return true
		}
		walk(m.root, nil, strings.Split(path, "."))
	}
}

// elements returns the length of a list or mapping, which may be absent.
func elements(n *yaml.Node) int {
	if n == nil {
		return 0
	}
	return len(n.Content)
}

func (m *maker) deprecated(replacement string, paths ...string) {
	for _, path := range paths {
		for at := range m.nodesAt(path) {
			m.warning(mesh.CodeDeprecated, at, "%s is deprecated", at[len(at)-1])("use %s", replacement)
			return
		}
	}
}

func (m *maker) emptySelector() {
	if m.item.Kind == KindService || m.item.Kind == KindGateway {
		return // their selector is a plain map, and an empty one is deliberate
	}
	effect := "applies to every workload"
	if m.item.Kind == KindServiceEntry {
		effect = "selects no workload"
	}
	for _, field := range []string{"selector", "workloadSelector"} {
		for at, n := range m.nodesAt("spec." + field) {
			if elements(childOf(n, "matchLabels"))+elements(childOf(n, "labels")) == 0 {
				m.warning(mesh.CodeSuspicious, at, "%s has no labels, so the %s %s", field, m.item.Kind, effect)("add labels, or remove %s", field)
			}
		}
	}
}

func (m *maker) dottedGateway() {
	for at, n := range m.nodesAt("spec.gateways.*") {
		if strings.Contains(n.Value, ".") && !strings.Contains(n.Value, "/") {
			namespace, name := gatewayName(n.Value, m.item.Namespace)
			m.warning(mesh.CodeDeprecated, at, "the form NAME.NAMESPACE for a Gateway is deprecated")("use %s/%s", namespace, name)
			return
		}
	}
}

func (m *maker) addressAsSNI() {
	for at, n := range m.nodesAt("spec.tls.*.match.*.sniHosts.*") {
		if _, err := netip.ParseAddr(n.Value); err == nil {
			m.warning(mesh.CodeSuspicious, at, "%s is an IP address, and TLS clients send only host names as SNI (RFC 6066)", n.Value)("use a host name, or a tcp route")
			return
		}
	}
}

func (m *maker) cipherSuites() {
	for at, tls := range m.nodesAt("spec.servers.*.tls") {
		suites, version := childOf(tls, "cipherSuites"), childOf(tls, "minProtocolVersion")
		if version != nil && (version.Value == "TLSV1_0" || version.Value == "TLSV1_1") && elements(suites) == 0 {
			m.warning(mesh.CodeSuspicious, append(at, "minProtocolVersion"), "the default cipher suites need TLS 1.2, so older clients still cannot connect")(
				"list cipherSuites that those clients support, such as ECDHE-RSA-AES128-SHA")
			return
		}
		seen := map[string]bool{}
		for i := range elements(suites) {
			name := suites.Content[i].Value
			if seen[name] {
				m.warning(mesh.CodeSuspicious, append(at, "cipherSuites", i), "cipher suite %s is listed twice", name)("remove one of the two")
				return
			}
			seen[name] = true
		}
	}
}

// redundantEgress reports an egress host that another one of the same listener includes.
func (m *maker) redundantEgress() {
	for at, hosts := range m.nodesAt("spec.egress.*.hosts") {
		count := map[string]int{}
		for _, n := range hosts.Content {
			count[n.Value]++
		}
		for i, n := range hosts.Content {
			namespace, _, _ := strings.Cut(n.Value, "/")
			if strings.HasPrefix(namespace, "~") {
				continue // an exclusion
			}
			for _, wider := range []string{namespace + "/*", n.Value} {
				if wider == "*/*" && n.Value != wider {
					continue // the entry preloads its hosts, which */* does not
				}
				if count[wider] > 1 || count[wider] == 1 && wider != n.Value {
					m.warning(mesh.CodeSuspicious, append(at, i), "%s has no effect: the listener also lists %s", n.Value, wider)("remove one of the two")
					return
				}
			}
		}
	}
}

func (m *maker) sharedAddresses() {
	spec := child(m.root, "spec")
	if elements(childOf(spec, "hosts")) < 2 || elements(childOf(spec, "addresses")) == 0 {
		return
	}
	for _, port := range m.nodesAt("spec.ports.*") {
		if protocol := strings.ToLower(text(port, "protocol")); !protocols[protocol].IsHTTP() && protocol != "tls" && protocol != "https" {
			m.warning(mesh.CodeSuspicious, []any{"spec", "addresses"}, "a TCP connection to these addresses does not name a host, so it always goes to the first one")(
				"create one ServiceEntry for each host")
			return
		}
	}
}

func (m *maker) privateKeys() {
	for at, n := range m.nodesAt("spec.jwtRules.*.jwks") {
		var set struct {
			Keys []map[string]any `json:"keys"`
		}
		if json.Unmarshal([]byte(n.Value), &set) == nil && slices.ContainsFunc(set.Keys, func(k map[string]any) bool { return k["d"] != nil || k["k"] != nil }) {
			m.warning(mesh.CodeSuspicious, at, "jwks contains a private or symmetric key, so everyone who can read this object can sign JWTs")(
				"replace the key at the issuer, and list only public keys")
			return
		}
	}
}

// istioAnnotations reports the first of a Service's annotations in Istio's domain that has no effect.
func (m *maker) istioAnnotations() {
	annotations := child(child(m.root, "metadata"), "annotations")
	for i := 0; i < elements(annotations); i += 2 {
		name := annotations.Content[i].Value
		if domain, _, _ := strings.Cut(name, "/"); !strings.HasSuffix("."+domain, ".istio.io") || name == annotationNamespaces || name == annotationDistribution {
			continue
		}
		at, all := []any{"metadata", "annotations", name}, annotation.AllResourceAnnotations()
		known := slices.IndexFunc(all, func(a *annotation.Instance) bool { return a.Name == name })
		switch {
		case known < 0:
			m.warning(mesh.CodeAnnotation, at, "unknown annotation %s is ignored", name)("correct the name, or remove it; Isthmus reads only %s and %s", annotationNamespaces, annotationDistribution)
		case slices.Contains(all[known].Resources, annotation.Any):
			continue // Istio's tools write these
		case slices.Contains(all[known].Resources, annotation.Service):
			m.info(mesh.CodeAnnotation, at, "Isthmus does not read the annotation %s", name)("remove it once Istio no longer runs")
		default:
			var kinds []string
			for _, kind := range all[known].Resources {
				kinds = append(kinds, kind.String())
			}
			m.warning(mesh.CodeAnnotation, at, "the annotation %s has no effect on a Service", name)("move it to a %s", strings.Join(kinds, " or "))
		}
		return
	}
}
