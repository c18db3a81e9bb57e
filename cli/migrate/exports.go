package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

// SharedService is a Service that Istio serves to other clusters. Clusters are those that run its pods.
type SharedService struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Clusters  []string `json:"clusters"`
}

const orClusterLocal = "; or, if no other cluster calls it, mark it clusterLocal in Istio's serviceSettings"

// shareServices plans the exports and the global names with which each cluster reaches what it reached in Istio.
func (g *group) shareServices() {
	shared := map[string]*SharedService{}
	imported := map[*member][]string{}
	for _, m := range g.where(func(m *member) bool { return len(m.watchers) > 0 }) {
		byNamespace := map[string][]*object{}
		for _, o := range slices.Concat(m.objects, m.eastWestServices) {
			byNamespace[o.namespace] = append(byNamespace[o.namespace], o)
		}
		for _, namespace := range slices.Sorted(maps.Keys(m.namespaces)) {
			served, exports := m.export(namespace, byNamespace[namespace])
			for _, o := range served {
				s := cmp.Or(shared[o.id()], &SharedService{Namespace: o.namespace, Name: o.name})
				shared[o.id()], s.Clusters = s, append(s.Clusters, m.name)
			}
			for _, w := range m.watchers {
				if len(served) > 0 || exports && w.find(config.KindNamespace, "", namespace) != nil {
					imported[w] = append(imported[w], namespace)
				}
			}
		}
	}
	for _, m := range g.members {
		for _, namespace := range slices.Compact(slices.Sorted(slices.Values(imported[m]))) {
			if m.find(config.KindNamespace, "", namespace) == nil {
				m.exports.do = append(m.exports.do, m.command("kubectl", "create", "namespace", namespace))
			}
			m.annotate(namespace, labels{settings.Global.Key: "true"})
		}
		if len(m.exports.do)+len(m.ungranted()) > 0 {
			m.awaitGroup(stepExport, "the Services that Istio serves across clusters lack their exports or global names")
		}
	}
	for _, id := range slices.Sorted(maps.Keys(shared)) {
		g.Services = append(g.Services, shared[id])
	}
	g.noteDifferences()
}

func (g *group) noteDifferences() {
	g.Differences = append(g.Differences, "A new Service of an exported namespace is exported too, unless exportTo restricts it. "+
		"A new namespace stays in its cluster until it has the same annotations and a grant.")
	if i := slices.IndexFunc(g.Services, func(s *SharedService) bool { return len(s.Clusters) > 1 }); i >= 0 {
		s := g.Services[i]
		g.Differences = append(g.Differences, "Clients prefer their own cluster and fail over to the others, where Istio balanced over all. "+
			"To balance a Service again, apply this in each cluster, or add the field to its DestinationRule: "+
			"{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: "+s.Name+", namespace: "+s.Namespace+"}, "+
			"spec: {host: "+s.Name+", trafficPolicy: {loadBalancer: {localityLbSetting: {enabled: false}}}}}")
	}
}

func annotationsOf(f fields) labels { return stringsAt(f, "metadata.annotations") }

// annotate adds the annotations that a Namespace lacks. It never changes the user's.
func (m *member) annotate(namespace string, wanted labels) {
	have := annotationsOf(m.find(config.KindNamespace, "", namespace))
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(wanted)), func(key string) bool { return have[key] != "" })
	line := func(argument func(string) string) string {
		return m.command("kubectl", append([]string{"annotate", "namespace", namespace}, terminal.Map(keys, argument)...)...)
	}
	if len(keys) > 0 {
		m.exports.add(line(func(key string) string { return key + "=" + wanted[key] }), line(func(key string) string { return key + "-" }))
	}
}

func (m *member) warnAcross(object, message, fix string) {
	m.Warnings = append(m.Warnings, mesh.Finding{Code: codeAcross, Level: mesh.LevelWarning, Object: object, Message: message, Fix: fix})
}

func hasSidecar(w *workload) bool { return w.moved != nil && !w.gateway }

// export plans the export of a namespace with some objects. It returns the Services whose pods other clusters call.
func (m *member) export(namespace string, objects []*object) (served []*object, exports bool) {
	if !slices.ContainsFunc(m.workloads[namespace], hasSidecar) {
		return nil, false
	}
	served, private := m.sortServices(namespace, objects)
	// Istio's namespace has istiod's Services. A Service without a name stands for those that are created later.
	if namespace == m.istioNamespace() || len(m.callers(&object{namespace: namespace})) == 0 {
		if len(served) == 0 {
			return nil, false
		}
		m.warnAcross("Namespace "+namespace, "its future Services are exported, although Istio may not serve them to other clusters",
			"annotate those "+settings.Export.Key+"=false")
	}
	m.exported = append(m.exported, namespace)
	if len(private) > 0 {
		m.exports.do = append(m.exports.do,
			m.kubectl(namespace, slices.Concat([]string{"annotate", "service"}, private, []string{settings.Export.Key + "=false"})...))
	}
	m.annotate(namespace, labels{
		settings.Export.Key: "true", settings.RequireSidecar.Key: "true",
		settings.ExportTo.Key: strings.Join(namesOf(append(slices.Clone(m.watchers), m)), ","),
	})
	var pending []string
	for _, o := range served {
		m.checkOwnAnnotations(o)
		if m.exportTo(o).For(namespace) != nil && annotationsOf(o.fields)[settings.Export.Key] == "" { // the namespace's export skips it
			annotate := func(change string) string {
				return m.kubectl(namespace, "annotate", "service", o.name, settings.Export.Key+change)
			}
			m.exports.add(annotate("=true"), annotate("-"))
		}
		if !hasCondition(m.find(config.KindServiceExport, namespace, o.name)["status"], "Ready", "True") {
			pending = append(pending, "serviceexport/"+o.name)
		}
	}
	for _, ref := range pending {
		m.exports.do = append(m.exports.do, m.kubectl(namespace, "wait", patience, "--for=create", ref))
	}
	if len(pending) > 0 {
		m.exports.do = append(m.exports.do, m.kubectl(namespace, append([]string{"wait", patience, "--for=condition=Ready"}, pending...)...))
	}
	if len(served) > 0 {
		m.checkIngressPolicies(objects)
	}
	return served, true
}

// isExportable reports whether the control plane writes a ServiceExport for an object of an exported namespace.
func isExportable(o *object) bool {
	return o.kind == config.KindService && text(o.fields, "spec.type") != "ExternalName" && o.id() != "Service default/kubernetes" &&
		slices.ContainsFunc(list(o.fields, "spec.ports"), func(p any) bool { return cmp.Or(text(p, "protocol"), "TCP") == "TCP" }) &&
		!slices.ContainsFunc(list(o.fields, "metadata.ownerReferences"), func(r any) bool { return text(r, "kind") == "ServiceImport" })
}

// sortServices also names the Services that must opt out. One without pods is in neither list: Istio would serve its future pods.
func (m *member) sortServices(namespace string, objects []*object) (served []*object, private []string) {
	all := labelIndex{}
	for _, w := range m.workloads[namespace] {
		all.add(w)
	}
	for _, o := range objects {
		if !isExportable(o) {
			continue
		}
		selector := at(o.fields, "spec.selector")
		pods := all.selected(namespace, fields{"matchLabels": selector})
		// Between networks, Istio drops the endpoints that have no sidecar.
		crosses := selector != nil && (len(pods) == 0 || slices.ContainsFunc(pods, hasSidecar)) && len(m.callers(o)) > 0 &&
			text(o.fields, "spec.internalTrafficPolicy") != "Local" && !slices.Contains(m.eastWestServices, o)
		if crosses && text(o.fields, "spec.clusterIP") == "None" {
			crosses = false
			m.warnAcross(o.id(), "the name of a headless Service reaches only the client's cluster",
				"if other clusters call it, give them a Service with a cluster IP")
		} else if !crosses && len(pods) > 0 && m.calledDirectly(o) {
			m.warnAcross(o.id(), "Istio's clients on the shared network reach its pods directly, but moved clients in other clusters will not",
				"if other clusters call it, give its pods sidecars, and let Istio's east-west gateway serve it")
		}
		if crosses && len(pods) > 0 {
			served = append(served, o)
		} else if !crosses && annotationsOf(o.fields)[settings.Export.Key] == "" {
			private = append(private, o.name)
		}
	}
	return served, private
}

func covers(pattern, host string) bool {
	suffix, wildcard := strings.CutPrefix(pattern, "*")
	return pattern == host || wildcard && strings.HasSuffix(host, suffix)
}

func (m *member) exportTo(service *object) rule.ExportTo {
	if own := annotationsOf(service.fields)["networking.istio.io/exportTo"]; own != "" {
		return commaList(own)
	}
	return texts(list(m.first().written, "defaultServiceExportTo"))
}

func (m *member) hostOf(service *object) string {
	domain, _ := m.istioValue("global.proxy.clusterDomain").(string)
	return service.name + "." + service.namespace + ".svc." + cmp.Or(domain, string(m.input.ClusterDomain), defaultDomain)
}

// calledDirectly reports whether Istio's clients in another cluster reach a Service without a gateway.
func (m *member) calledDirectly(service *object) bool {
	return text(service.fields, "spec.internalTrafficPolicy") != "Local" && !slices.Contains(m.eastWestServices, service) &&
		slices.ContainsFunc(m.neighbours, func(other *member) bool { return !other.keepsLocal(m.hostOf(service)) })
}

// callers returns the clusters in which Istio's clients reach a Service through this cluster's east-west gateway.
func (m *member) callers(service *object) []*member {
	host := m.hostOf(service)
	audience, passes := m.exportTo(service).For(service.namespace), false
	for _, o := range m.crossings {
		for _, server := range list(o.fields, "spec.servers") {
			for _, pattern := range texts(list(server, "hosts")) {
				passes = passes || covers(pattern[strings.Index(pattern, "/")+1:], host)
			}
		}
	}
	if !passes || !slices.ContainsFunc(m.eastWest, func(o *object) bool { return audience.Has(o.namespace) }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.watchers), func(w *member) bool { return w.keepsLocal(host) })
}

// keepsLocal applies the most specific entry of Istio's serviceSettings.
func (m *member) keepsLocal(host string) (local bool) {
	best := -1
	for _, entry := range list(m.first().written, "serviceSettings") {
		for _, pattern := range texts(list(entry, "hosts")) {
			if fixed := len(strings.TrimPrefix(pattern, "*")); covers(pattern, host) && fixed >= best {
				best, local = fixed, at(entry, "settings.clusterLocal") == true
			}
		}
	}
	return local
}

func commaList(value string) []string { return strings.Fields(strings.ReplaceAll(value, ",", " ")) }

// checkOwnAnnotations finds the user's settings that keep a Service from a cluster that calls it in Istio.
func (m *member) checkOwnAnnotations(o *object) {
	value := func(in *member, kind, key string) string {
		return cmp.Or(annotationsOf(in.find(kind, o.namespace, o.name))[key], annotationsOf(in.find(config.KindNamespace, "", o.namespace))[key])
	}
	to := commaList(value(m, config.KindServiceExport, settings.ExportTo.Key))
	for _, caller := range m.callers(o) {
		key := ""
		switch {
		case value(m, o.kind, settings.Export.Key) == "false" && m.find(config.KindServiceExport, o.namespace, o.name) == nil:
			key = settings.Export.Key
		case len(to) > 0 && !slices.Contains(to, caller.name):
			key = settings.ExportTo.Key
		case value(caller, o.kind, settings.Global.Key) == "false":
			key = settings.Global.Key
		default:
			continue
		}
		m.blockAll(codeAcross, o.id(), "the annotation "+key+" keeps moved clients in "+caller.name+" from its pods here",
			"change the annotation"+orClusterLocal)
	}
}

// checkIngressPolicies finds a namespace whose NetworkPolicies admit the namespace of Istio's east-west gateway, but not that of ours.
func (m *member) checkIngressPolicies(objects []*object) {
	admits := func(namespace string) func(*object) bool {
		have := labelsOf(m.find(config.KindNamespace, "", namespace))
		have["kubernetes.io/metadata.name"] = namespace
		return func(o *object) bool {
			return o.kind == "NetworkPolicy" && slices.ContainsFunc(list(o.fields, "spec.ingress"), func(rule any) bool {
				return slices.ContainsFunc(list(rule, "from"), func(peer any) bool {
					return at(peer, "namespaceSelector") != nil && selects(at(peer, "namespaceSelector"), have)
				})
			})
		}
	}
	if len(m.eastWest) == 0 || slices.ContainsFunc(objects, admits(mesh.SystemNamespace)) {
		return
	}
	if i := slices.IndexFunc(objects, admits(m.eastWest[0].namespace)); i >= 0 {
		m.blockAll(codeAcross, objects[i].id(), "it admits the namespace of Istio's east-west gateway, but not that of Isthmus's",
			"also allow ingress from namespace "+mesh.SystemNamespace)
	}
}

// ungranted returns the namespaces that a member of the federation must export, but may not.
func (m *member) ungranted() []string {
	return slices.DeleteFunc(slices.Clone(m.exported), func(namespace string) bool {
		return m.in.TrustDomain == "" || slices.Contains(m.input.Granted, "*") || slices.Contains(m.input.Granted, namespace)
	})
}
