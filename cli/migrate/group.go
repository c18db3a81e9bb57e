package migrate

import (
	"bytes"
	"cmp"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// MaxClusters is the limit of meshClusters in MeshSettings.
const MaxClusters = 32

// GroupPlan is the result of isthmus migrate --contexts, as -o json prints it.
type GroupPlan struct {
	Clusters []ClusterPlan `json:"clusters"`
	// Services are those that Istio serves across clusters.
	Services    []*SharedService `json:"services"`
	Differences []string         `json:"differences"`
	// Steps are those of all clusters. Next describes the first, or says why there is none.
	Steps []Step `json:"steps"`
	Next  string `json:"next"`
}

// ClusterPlan is one cluster's part of a GroupPlan. Name is its name in the federation.
type ClusterPlan struct {
	Context string `json:"context"`
	Name    string `json:"name"`
	Plan
}

// group plans the clusters of one Istio mesh.
type group struct {
	GroupPlan
	members []*member
	// federation is empty until a cluster is in one. authority is nil if that cluster is outside the plan.
	federation string
	authority  *member
	// linked is false once Istio's links between the clusters are no longer needed, and may be partly removed.
	linked bool
}

// member is a cluster of a group.
type member struct {
	*planner
	name, istioID string
	// watchers are the clusters whose istiod watches this one, and whose clients therefore call it.
	watchers []*member
	// neighbours are the other clusters of its network, whose pods call its own directly.
	neighbours []*member
	// exported are the namespaces that it exports, and exports are the commands that are still needed for that.
	exported []string
	exports  script
}

func namesOf(members []*member) []string {
	return slices.Sorted(slices.Values(terminal.Map(members, func(m *member) string { return m.name })))
}

// NewGroup plans the move of two or more clusters. The first becomes the authority cluster of a new federation.
func NewGroup(inputs []Input) GroupPlan {
	g := &group{GroupPlan: GroupPlan{Services: []*SharedService{}, Differences: []string{}, Steps: []Step{}}}
	for _, in := range inputs {
		p := newPlanner(in)
		p.group, g.members = g, append(g.members, &member{planner: p, istioID: p.clusterID()})
	}
	g.identify()
	g.findStage()
	if g.linked {
		g.findWatchers()
		for i, m := range g.members {
			m.checkLayout(g.members[:i])
		}
	}
	for _, m := range g.members {
		m.Unreliable = slices.Clone(m.Blockers)
	}
	g.completeSettings()
	for _, m := range g.members {
		m.check()
		m.checkExposure()
	}
	if g.linked {
		g.shareServices()
	}
	if unprepared := g.where(func(m *member) bool { return len(m.Blockers) > 0 }); len(unprepared) > 0 {
		for _, m := range g.where(func(m *member) bool { return len(m.Blockers) == 0 }) {
			m.awaitGroup(stepWait, "other clusters are not prepared: "+strings.Join(namesOf(unprepared), ", "))
		}
	}
	for _, m := range g.members {
		m.conclude()
	}
	otherwise := g.planSteps()
	g.Next = nextOf(g.Steps, otherwise)
	for _, m := range g.members {
		m.Next = g.Next
		g.Clusters = append(g.Clusters, ClusterPlan{m.input.Context, m.name, m.Plan})
	}
	return g.GroupPlan
}

func (g *group) where(test func(*member) bool) []*member {
	return slices.DeleteFunc(slices.Clone(g.members), func(m *member) bool { return !test(m) })
}

func (m *member) awaitGroup(step, message string) {
	m.await(step, mesh.Finding{Code: codeSpans, Level: mesh.LevelError, Message: message, Fix: "follow the plan's next steps"})
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// identify finds the federation, its authority, and each cluster's name in it.
func (g *group) identify() {
	var joined *member
	for i, m := range g.members {
		name, federation, _ := strings.Cut(m.in.TrustDomain, ".")
		if m.name = cmp.Or(name, m.input.Context); mesh.ClusterName(m.name).Validate() != nil {
			m.name = strings.Trim(notInName.ReplaceAllString(strings.ToLower(m.istioID), "-"), "-")
		}
		if mesh.ClusterName(m.name).Validate() != nil || slices.Contains(namesOf(g.members[:i]), m.name) {
			m.blockAll(codeLayout, "", "the cluster's name "+strconv.Quote(m.name)+" is invalid, or that of another context",
				"pass each cluster once, with a context whose name is a short DNS label")
		}
		switch {
		case federation == "":
		case m.input.Trust == nil:
			m.blockAll(codeSpans, "", "the Isthmus control plane does not respond", "run "+m.command("isthmus", "check"))
		case joined == nil:
			joined, g.federation = m, federation
		case federation != g.federation || m.input.Trust.GetAuthority() != joined.input.Trust.GetAuthority():
			m.blockAll(codeLayout, "", "this cluster and "+joined.name+" are in different federations", "run isthmus cluster leave in one of them")
		}
	}
	if joined == nil {
		g.authority = g.members[0]
		return
	}
	for _, m := range g.members {
		if m.name == joined.input.Trust.GetAuthority() && m.in.TrustDomain != "" {
			g.authority = m
		}
		if m.in.TrustDomain == "" { // it will have the federation's root CA
			m.input.Trust = joined.input.Trust
		}
	}
}

// findStage gives each cluster the totals of the mesh. While Istio is being removed, only MeshSettings shows what belongs to it.
func (g *group) findStage() {
	names, pods, staying, secrets, recorded, hasIstio := namesOf(g.members), 0, 0, 0, true, false
	for _, m := range g.members {
		pods, staying, secrets, hasIstio = pods+m.istioPods, staying+m.staying, secrets+len(m.secrets), hasIstio || m.meshHasIstio
		recorded = recorded && subset(names, texts(list(m.spec, settings.MeshClusters.Field)))
		for _, name := range slices.Sorted(maps.Keys(stringsAt(m.spec, settings.IstioGateways.Field))) {
			if !slices.Contains(names, name) {
				m.blockAll(codeSpans, settingsID, "the plan lacks the cluster "+name+" of "+settings.IstioGateways.Field,
					"add its context to --contexts; if it has left Istio's mesh, remove its entry")
			}
		}
		if m.input.SecretsErr != nil {
			m.blockUnlistedSecrets()
		}
	}
	g.linked = !recorded || pods > staying && secrets > 0
	for _, m := range g.members {
		m.meshPods, m.meshHasIstio = pods, hasIstio
		m.checkDedicatedGateway()
		m.blockStrays()
	}
}

// watchedBy returns the cluster of one of m's remote Secrets, or nil. Without istioctl's name or annotation, the name must contain it.
func (m *member) watchedBy(secret *object) (found *member) {
	id := m.clusterOf(secret, terminal.Map(m.group.members, func(other *member) string { return other.istioID })...)
	for _, other := range m.group.members {
		matches := strings.EqualFold(id, other.istioID) ||
			id == secret.name && strings.Contains("-"+id+"-", "-"+strings.ToLower(other.istioID)+"-")
		if matches && (found == nil || len(other.istioID) > len(found.istioID)) {
			found = other
		}
	}
	return found
}

// findWatchers checks that the remote Secrets connect all clusters of the plan, and no others.
func (g *group) findWatchers() {
	for _, m := range g.members {
		for _, secret := range m.secrets {
			switch other := m.watchedBy(secret); {
			case other == m && strings.EqualFold(m.clusterOf(secret, m.istioID), m.istioID):
			case other == nil, other == m, slices.Contains(other.watchers, m):
				m.blockAll(codeSpans, secret.id(), "the plan lacks the cluster of this remote Secret",
					"add its context to --contexts; if the plan has that cluster, annotate the Secret "+clusterAnnotation+"=CLUSTER")
			default:
				other.watchers = append(other.watchers, m)
			}
		}
	}
	reached := []*member{g.members[0]}
	for i := 0; i < len(reached); i++ {
		reached = append(reached, g.where(func(m *member) bool {
			return !slices.Contains(reached, m) && (slices.Contains(m.watchers, reached[i]) || slices.Contains(reached[i].watchers, m))
		})...)
	}
	for _, m := range g.where(func(m *member) bool { return !slices.Contains(reached, m) }) {
		m.blockAll(codeLayout, "", "no remote Secret connects this cluster to the Istio mesh of "+reached[0].input.Context,
			"remove it from --contexts, and move it separately")
	}
}

// checkLayout blocks what is not a primary cluster with an east-west gateway, in the mesh of the earlier ones.
func (m *member) checkLayout(earlier []*member) {
	block := func(applies bool, message, fix string) {
		if applies {
			m.blockAll(codeLayout, "", message, fix)
		}
	}
	env := m.istiodEnv()
	if env == nil {
		m.blockRemoteIstiod()
		return
	}
	for i, other := range earlier {
		both := "this cluster and " + other.input.Context
		if m.istioID == other.istioID {
			m.blockAll(codeLayout, "", both+" are both Istio's cluster "+m.istioID, "pass each cluster of one mesh once")
			return
		}
		sorted := func(roots [][]byte) []byte {
			return bytes.Join(slices.SortedFunc(slices.Values(roots), bytes.Compare), nil)
		}
		block(i == 0 && !bytes.Equal(sorted(m.roots), sorted(other.roots)), both+" have different root certificates",
			"if they are one mesh, first issue the cacerts of each from one root CA; otherwise move them separately")
		block(i == 0 && m.first().domain() != other.first().domain(), both+" have different trust domains",
			"if they are one mesh, first give them one trustDomain, with the old ones as aliases")
	}
	block(m.roles[istio.IstioAmbient] > 0, "pods are in Istio's ambient mesh, which moved clients of other clusters cannot reach",
		"switch their namespaces to Istio's sidecars first")
	block(slices.Contains([]string{env["ENABLE_MCS_SERVICE_DISCOVERY"], env["ENABLE_MCS_AUTO_EXPORT"]}, "true"),
		"istiod uses ServiceExports, as Isthmus does", "turn off ENABLE_MCS_* in istiod, and mark unexported Services clusterLocal")
	switch {
	case len(m.watchers) == 0:
	case len(m.eastWest) == 0:
		network := m.network()
		for _, pod := range m.byKind["Pod"] {
			if m.roleOf[pod.id()] == istio.IstioSidecar {
				network = cmp.Or(network, networkOf(pod))
			}
		}
		m.blockAll(codeLayout, "", "Istio has no east-west gateway here, through which moved clients would reach its pods",
			"install Istio's chart gateway in "+m.istioNamespace()+" with networkGateway="+cmp.Or(network, "flat")+
				" and an internal load balancer, and a Gateway with AUTO_PASSTHROUGH; no pod needs a restart")
	default:
		m.checkNetwork()
		block(len(m.gatewayAddresses()) == 0, "Istio's east-west gateway has no external address",
			"give its Service a load balancer, or list the address in its externalIPs")
		for _, o := range m.eastWest {
			have := labelsOf(m.find(config.KindNamespace, "", o.namespace))
			block(o.kind != "Pod" && labelsOf(podOf(o))[sidecarLabel] != "false" && (have[injectionLabel] == "enabled" || have[revisionLabel] != ""),
				"Istio's east-west "+o.id()+" would move with its namespace", "request injection on that namespace's pod templates instead")
		}
	}
}

// checkDedicatedGateway finds other servers at an east-west gateway, which the plan deletes.
func (m *member) checkDedicatedGateway() {
	for _, o := range m.byKind[config.KindGateway] {
		if slices.ContainsFunc(m.eastWest, o.selectsPod) {
			m.blockAll(codeLayout, o.id(), "it has other servers than AUTO_PASSTHROUGH at Istio's east-west gateway, which does not move",
				"serve them with another gateway; delete those that expose istiod, once no cluster or machine uses them")
		}
	}
}

// gatewayAddresses returns HOST:PORT of Istio's east-west gateway.
func (m *member) gatewayAddresses() (out []string) {
	const most = 8 // that istioGateways accepts
	for _, o := range m.eastWestServices {
		port := cmp.Or(labelsOf(o.fields)["networking.istio.io/gatewayPort"], "15443")
		hosts := texts(list(o.fields, "spec.externalIPs"))
		for _, ingress := range list(o.fields, "status.loadBalancer.ingress") {
			hosts = append(hosts, cmp.Or(text(ingress, "ip"), text(ingress, "hostname")))
		}
		if slices.ContainsFunc(list(o.fields, "spec.ports"), func(p any) bool { return strconv.Itoa(number(p, "port")) == port }) {
			out = append(out, terminal.Map(hosts, func(host string) string { return net.JoinHostPort(host, port) })...)
		}
	}
	out = slices.Compact(slices.Sorted(slices.Values(out)))
	return out[:min(most, len(out))]
}

// completeSettings adds the clusters and Istio's gateways to each MeshSettings, unless they are in doubt.
func (g *group) completeSettings() {
	if faulty := g.where(func(m *member) bool { return len(m.Unreliable) > 0 }); len(faulty) > 0 {
		for _, m := range g.members {
			m.Unreliable = slices.Clone(faulty[0].Unreliable)
		}
		return
	}
	if !g.linked {
		return
	}
	gateways := fields{}
	for _, m := range g.where(func(m *member) bool { return len(m.watchers) > 0 }) {
		gateways[m.name] = items(m.gatewayAddresses())
	}
	for _, m := range g.members {
		if m.in.TrustDomain == "" {
			m.awaitGroup(stepJoin, "Istio spans other clusters, and this one is not in their federation yet")
		}
		before, field := encoded(m.spec), settings.MeshClusters.Field
		m.spec = with(with(m.spec, field, joined(list(m.spec, field), items(namesOf(g.members)))), settings.IstioGateways.Field, gateways)
		if m.in.Installed && !bytes.Equal(before, encoded(m.spec)) {
			m.await(stepSettings, mesh.Finding{
				Code: codeSpans, Level: mesh.LevelError, Object: settingsID, Fix: applySettings,
				Message: "it lacks Istio's clusters, or the current addresses of their east-west gateways",
			})
		}
	}
}
