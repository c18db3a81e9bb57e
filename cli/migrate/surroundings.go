package migrate

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// This file has the checks that the analysis cannot make: of objects that no control plane reads, and of the time in which
// both meshes run.

// istioMetrics matches the names by which a monitor finds Istio's proxy.
var istioMetrics = regexp.MustCompile(`istio-proxy|envoy-prom|\b15090\b`)

func (p *planner) checkOtherProjects() {
	for _, o := range p.objects {
		if other := istio.OtherMesh(o.group); other != "" {
			p.block(codeOtherMesh, o.id(), "migrate does not convert the policies of "+other+", and Isthmus does not enforce them", "")
		} else if o.kind == "PodMonitor" || o.kind == "ServiceMonitor" {
			spec := string(encoded(o.fields["spec"]))
			if name := istioMetrics.FindString(spec); name != "" && !strings.Contains(spec, "isthmus-") {
				p.warn(codeMonitor, o.id(), "it finds proxies by "+name+", so Prometheus stops scraping a pod when it moves", "")
			}
		}
	}
}

const controlPlanePort = 15012

// checkNetworkPolicies finds the proxies that could not reach the control plane.
func (p *planner) checkNetworkPolicies() {
	var isolated []*workload
	by, allowed, admits := map[*workload]*object{}, map[*workload]bool{}, p.admitsControlPlane()
	for _, o := range p.byKind["NetworkPolicy"] {
		types, rules := list(o.fields, "spec.policyTypes"), list(o.fields, "spec.egress")
		if !slices.Contains(types, any("Egress")) && (len(types) > 0 || len(rules) == 0) {
			continue
		}
		allows := slices.ContainsFunc(rules, admits)
		for _, w := range p.proxies.selected(o.namespace, at(o.fields, "spec.podSelector")) {
			if allowed[w] = allowed[w] || allows; by[w] == nil {
				by[w], isolated = o, append(isolated, w)
			}
		}
	}
	cutOff := map[*object][]string{}
	for _, w := range isolated {
		if !allowed[w] && (w.ours == 0 || w.istio > 0) {
			cutOff[by[w]] = append(cutOff[by[w]], w.ref())
		}
		if w.gateway && w.ours == 0 {
			p.Unchecked = append(p.Unchecked, "whether "+by[w].id()+" lets "+w.id()+" read its TLS Secrets from the API server")
		}
	}
	for _, o := range p.byKind["NetworkPolicy"] {
		if names := cutOff[o]; names != nil {
			p.block(codeNetworkPolicy, o.id(), "the proxies of "+hint.Several(names, 3)+" could not reach the control plane, and would not start",
				fmt.Sprintf("allow egress to TCP port %d in namespace %s", controlPlanePort, mesh.SystemNamespace))
		}
	}
}

// admitsControlPlane returns the test of an egress rule. Before the installation, istiod's address stands for the pod network.
func (p *planner) admitsControlPlane() func(rule any) bool {
	namespace := labelsOf(p.find(config.KindNamespace, "", mesh.SystemNamespace))
	namespace["kubernetes.io/metadata.name"] = mesh.SystemNamespace
	pod := labelsOf(with(nil, "metadata", at(p.find("Deployment", mesh.SystemNamespace, "isthmus-controlplane"), "spec.template.metadata")))
	pod["app.kubernetes.io/name"], pod["app.kubernetes.io/component"] = "isthmus", "controlplane"
	var address netip.Addr
	for _, o := range p.byKind["Pod"] {
		own, err := netip.ParseAddr(text(o.fields, "status.podIP"))
		if err == nil && (o.namespace == mesh.SystemNamespace || !address.IsValid() && p.roleOf[o.id()] == istio.Istiod) {
			address = own
		}
	}
	contains := func(cidr any) bool {
		prefix, err := netip.ParsePrefix(fmt.Sprint(cidr))
		return err == nil && (prefix.Contains(address) || cidr == "0.0.0.0/0" && !address.Is6())
	}
	isPeer := func(to any) bool {
		if block := at(to, "ipBlock"); block != nil {
			return contains(at(block, "cidr")) && !slices.ContainsFunc(list(block, "except"), contains)
		}
		return at(to, "namespaceSelector") != nil && selects(at(to, "namespaceSelector"), namespace) && selects(at(to, "podSelector"), pod)
	}
	isPort := func(port any) bool {
		first, last := number(port, "port"), cmp.Or(number(port, "endPort"), number(port, "port"))
		return cmp.Or(text(port, "protocol"), "TCP") == "TCP" &&
			(at(port, "port") == nil || text(port, "port") == "proxies" || first <= controlPlanePort && controlPlanePort <= last)
	}
	return func(rule any) bool {
		peers, ports := list(rule, "to"), list(rule, "ports")
		return (len(peers) == 0 || slices.ContainsFunc(peers, isPeer)) && (len(ports) == 0 || slices.ContainsFunc(ports, isPort))
	}
}

// number returns the integer at a path, or 0.
func number(value any, path string) int {
	n, _ := strconv.Atoi(fmt.Sprint(at(value, path)))
	return n
}

// checkGateways finds the gateways that would stop serving a Gateway. It adds nothing to gatewayNamespaces itself, because a
// tenant could then gain every host by starting a pod with a gateway's labels.
func (p *planner) checkGateways() {
	compiled, _ := compile(p.spec)
	lost := map[*workload][]string{}
	var unknown []string
	for _, o := range p.byKind[config.KindGateway] {
		listen := rule.Listen{Shared: compiled.GatewayNamespaces}
		listen.Object.Namespace = o.namespace
		// Teams often give their own gateways the same labels, without meaning to serve each other's hosts.
		selector := fields{"matchLabels": at(o.fields, "spec.selector")}
		gateways := slices.DeleteFunc(p.proxies.selected(o.namespace, selector), func(w *workload) bool { return !w.gateway })
		if len(gateways) == 0 {
			gateways = p.proxies.selected("", selector)
		}
		if len(gateways) == 0 && !p.input.InCluster {
			unknown = append(unknown, o.namespace+"/"+o.name)
		}
		for _, w := range gateways {
			serves := w.provisionedFor() == "" && listen.Reaches(w.namespace)
			unready := func(pod *object) bool { return hasCondition(pod.fields["status"], "Ready", "False") }
			switch moved := w.ours > 0 && w.istio == 0; {
			case !moved && !serves:
				lost[w], p.unserved[o.id()] = append(lost[w], o.id()), true
			case moved && (!serves || !slices.ContainsFunc(w.pods, func(pod *object) bool { return !unready(pod) })):
				p.notServing(w.object)
			}
		}
		p.checkMeshServers(o, gateways)
	}
	shared := compiled.GatewayNamespaces
	if len(shared) == 0 {
		shared = istiotrust.GatewayNamespaces
	}
	for _, w := range p.proxies.selected("", nil) {
		if lost[w] == nil {
			continue
		}
		patch := with(nil, "spec."+settings.GatewayNamespaces.Field, append(slices.Clone(shared), w.namespace))
		fix := "if only administrators can create pods in " + w.namespace + ", share its gateways after the installation: " +
			p.kubectl(mesh.SystemNamespace, "patch", "meshsettings", config.MeshSettingsName, "--type", "merge", "-p", string(encoded(patch)))
		if w.provisionedFor() != "" {
			fix = "a Gateway API Gateway's pods serve no other Gateway; attach HTTPRoutes to it, or change the selector"
		}
		p.block(mesh.CodeNobodyListens, w.id(), "after the move, this gateway would no longer serve "+hint.Several(lost[w], 3), fix)
	}
	if len(unknown) > 0 {
		p.Unchecked = append(p.Unchecked, "which pods serve the Gateways "+hint.Several(unknown, 3)+"; pods outside the Gateway's namespace and "+
			strings.Join(shared, ", ")+" need "+settings.GatewayNamespaces.Field+" in MeshSettings")
	}
	for _, o := range p.byKind[config.KindAPIGateway] {
		if p.isIstioGateway(o) && p.in.Installed && p.find("Deployment", mesh.SystemNamespace, "isthmus-provisioner") == nil {
			p.block(mesh.CodeNobodyListens, o.id(), "no provisioner would manage its pods", "set the Helm value gatewayAPI.gateways=true")
		}
	}
}

// checkMeshServers finds a server with ISTIO_MUTUAL at one of Istio's gateways, as egress gateways have.
func (p *planner) checkMeshServers(o *object, gateways []*workload) {
	mutual := slices.ContainsFunc(list(o.fields, "spec.servers"), func(s any) bool { return text(s, "tls.mode") == "ISTIO_MUTUAL" })
	if mutual && (!p.input.InCluster || slices.ContainsFunc(gateways, func(w *workload) bool { return w.istio > 0 })) {
		p.block(codeWorkload, o.id(), "a server with ISTIO_MUTUAL accepts only the sidecars of its gateway's mesh",
			"until the move has ended, route clients to their destinations directly, or use a server without ISTIO_MUTUAL")
		p.blocksSidecars = cmp.Or(p.blocksSidecars, o.id())
	}
}

// needsHTTP matches the spec of a policy that treats HTTP and TCP differently.
var needsHTTP = regexp.MustCompile(`(?i)"(not)?(paths|methods|hosts|requestPrincipals)":|"request\.|"action":"CUSTOM"|"jwtRules":`)

// checkUndeclaredPorts finds the ports that our clients reach as TCP, while Istio's sidecar there has a policy for HTTP.
func (p *planner) checkUndeclaredPorts() {
	guarded, everywhere := map[*workload]string{}, []*object{}
	for _, o := range slices.Concat(p.byKind[config.KindAuthorizationPolicy], p.byKind[config.KindRequestAuthentication]) {
		switch spec := o.fields["spec"]; {
		case at(spec, "targetRef") != nil, at(spec, "targetRefs") != nil, !needsHTTP.Match(encoded(spec)):
		case slices.Contains(p.rootNamespaces, o.namespace):
			everywhere = append(everywhere, o)
		default:
			for _, w := range p.proxies.selected(o.namespace, at(spec, "selector")) {
				guarded[w] = o.id()
			}
		}
	}
	for _, o := range p.byKind[config.KindService] {
		if text(o.fields, "spec.clusterIP") != "None" || at(o.fields, "spec.selector") == nil {
			continue
		}
		ports := undeclaredPorts(o)
		for _, w := range p.proxies.selected(o.namespace, fields{"matchLabels": at(o.fields, "spec.selector")}) {
			policy := guarded[w]
			if i := slices.IndexFunc(everywhere, func(o *object) bool { return selects(at(o.fields, "spec.selector"), w.labels) }); i >= 0 {
				policy = everywhere[i].id()
			}
			if policy != "" && len(ports) > 0 && (w.istio > 0 || !p.input.InCluster) {
				p.block(codeWorkload, o.id(), "port "+hint.Several(ports, 3)+" of this headless Service declares no protocol, so Istio's sidecars "+
					"would take moved clients' requests for TCP, and misapply "+policy, "set appProtocol on the port")
				break
			}
		}
	}
}

func undeclaredPorts(o *object) (out []string) {
	only := fields{
		"apiVersion": "v1", "kind": o.kind, "metadata": fields{"namespace": o.namespace, "name": o.name},
		"spec": fields{"selector": at(o.fields, "spec.selector"), "ports": at(o.fields, "spec.ports")},
	}
	value, _ := config.Compile(config.Object{Kind: o.kind, Namespace: o.namespace, Name: o.name, JSON: encoded(only)})
	if service, _ := value.(*mesh.Service); service != nil {
		for _, port := range service.Ports {
			if port.Detect {
				out = append(out, fmt.Sprint(port.Number))
			}
		}
	}
	return out
}

// checkInjectors reports what no running injector serves. While Istio runs, that is no effect of the move, whose labels correct it.
func (p *planner) checkInjectors() {
	for _, problem := range p.input.Injectors.Problems() {
		f := mesh.Finding{Code: codeInjector, Level: mesh.LevelError, Message: problem.Message, Fix: problem.Fix}
		switch {
		case !problem.Broken, problem.Webhook == "" && p.roles[istio.Istiod] > 0:
			f.Level = mesh.LevelWarning
			p.Warnings = append(p.Warnings, f)
		case p.istioPods > 0 || !p.in.Installed:
			p.Blockers = append(p.Blockers, f)
		case problem.Webhook != "":
			p.await(stepRemove, f)
		default:
			p.await(stepTakeOver, f)
		}
	}
}
