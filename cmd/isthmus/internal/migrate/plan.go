package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/envoyfilter"
	"isthmus.dev/isthmus/internal/guard"
	"isthmus.dev/isthmus/internal/istioinstall"
	"isthmus.dev/isthmus/internal/istiotrust"
	"isthmus.dev/isthmus/internal/output"
	"isthmus.dev/isthmus/internal/settings"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
)

// Input is a cluster or a set of files.
type Input struct {
	Istio istioinstall.Configuration
	// Objects are the Services and mesh objects, and Findings is what analyze reports about them.
	Objects  []mesh.ObjectName
	Findings []mesh.Finding
	// InCluster is false for files, which say nothing about pods.
	InCluster bool
	Pods      []istioinstall.Pod
	// Limits describe what could not be read of a cluster.
	Limits        []string
	ClusterDomain mesh.ClusterDomain
	Now           time.Time
}

// State is how far a namespace has moved.
type State string

// The states.
const (
	Ready   State = "ready"
	Moving  State = "moving"
	Moved   State = "moved"
	Blocked State = "blocked"
)

// Namespace is the status of one namespace.
type Namespace struct {
	Name        string `json:"name"`
	State       State  `json:"state"`
	IstioPods   int    `json:"istioPods"`
	IsthmusPods int    `json:"isthmusPods"`
	// Blockers are those of its own objects and pods.
	Blockers []mesh.Finding `json:"blockers"`

	gateways int // among IstioPods
	// ambient and unlabelled name the pods with those roles.
	ambient, unlabelled []string
}

// Plan is the result of isthmus migrate, as -o json prints it.
type Plan struct {
	HelmValues   map[string]any `json:"helmValues"`
	MeshSettings map[string]any `json:"meshSettings"`
	IstioChanges []string       `json:"istioChanges"`
	IstioRoots   []Root         `json:"istioRoots"`
	// Blockers apply to every namespace that has not moved.
	Blockers       []mesh.Finding `json:"blockers"`
	Namespaces     []*Namespace   `json:"namespaces"`
	Warnings       []mesh.Finding `json:"warnings"`
	Differences    []string       `json:"differences"`
	IstioRemovable bool           `json:"istioRemovable"`
	Next           string         `json:"next"`
	// Unreliable are the errors because of which MeshSettings must not be applied.
	Unreliable []mesh.Finding `json:"-"`
	// SettingsFindings are what -o yaml reports.
	SettingsFindings []mesh.Finding `json:"-"`
}

// planner holds the state of one call of [New].
type planner struct {
	Plan
	*Comparison
	input      Input
	namespaces map[string]*Namespace
	roles      map[istioinstall.Role]int
	// istioPods is the number of Istio's proxies. hasIstio is also set if only its control plane or its meshConfig is left.
	istioPods int
	hasIstio  bool
}

// New plans a migration. Its cost is linear in the input, apart from sorting the namespaces.
func New(in Input) Plan {
	p := &planner{
		Comparison: Compare(in.Istio, in.Now), input: in, namespaces: map[string]*Namespace{}, roles: map[istioinstall.Role]int{},
		Plan: Plan{IstioChanges: []string{}, Blockers: []mesh.Finding{}, Namespaces: []*Namespace{}, Warnings: []mesh.Finding{}},
	}
	p.countPods()
	p.hasIstio = !in.InCluster || p.istioPods+p.roles[istioinstall.Istiod]+len(in.Istio.MeshConfigs) > 0
	p.checkConfiguration()
	p.checkObjects()
	p.checkTrust()
	p.decideStates()
	spec := p.trusting()
	if !p.hasIstio {
		spec = maps.Clone(spec)
		delete(spec, settings.TrustIstio.Field)
	}
	p.MeshSettings, p.HelmValues, p.Differences = p.object(spec), p.helmValues(), p.differences()
	p.IstioRemovable = in.Istio.Installed && p.hasIstio && p.istioPods == 0 && p.BlockerCount() == 0
	p.Next, p.IstioRoots, p.SettingsFindings = p.nextStep(), p.trustedRoots(spec), p.settingsFindings()
	return p.Plan
}

// BlockerCount returns the number of all blockers.
func (p *Plan) BlockerCount() int {
	n := len(p.Blockers)
	for _, namespace := range p.Namespaces {
		n += len(namespace.Blockers)
	}
	return n
}

func (p *planner) namespace(name string) *Namespace {
	if p.namespaces[name] == nil {
		p.namespaces[name] = &Namespace{Name: name, Blockers: []mesh.Finding{}}
	}
	return p.namespaces[name]
}

func (p *planner) countPods() {
	for _, pod := range p.input.Pods {
		p.roles[pod.Role]++
		if pod.Role == istioinstall.Istiod || pod.Role == istioinstall.IstioCNI {
			continue
		}
		n := p.namespace(pod.Namespace)
		switch pod.Role {
		case istioinstall.IsthmusUnlabelled:
			n.unlabelled = append(n.unlabelled, pod.Name)
		case istioinstall.IstioAmbient:
			n.ambient = append(n.ambient, pod.Name)
		case istioinstall.IstioIngress, istioinstall.IstioEgress:
			n.gateways++
		}
		if pod.Role == istioinstall.Isthmus || pod.Role == istioinstall.IsthmusUnlabelled {
			n.IsthmusPods++
		} else {
			n.IstioPods++
			p.istioPods++
		}
	}
}

// checkConfiguration sorts the findings about the meshConfig. What could not be read blocks every namespace.
func (p *planner) checkConfiguration() {
	problems := slices.Clone(p.Problems)
	for _, limit := range p.input.Limits {
		problems = append(problems, unknown("the whole cluster", limit))
	}
	for _, f := range p.input.Findings { // a document that cannot be read may be a meshConfig
		if !p.input.InCluster && isError(f) && (f.Code == mesh.CodeUnreadable || f.Code == mesh.CodeUnknownKind) {
			p.Unreliable = append(p.Unreliable, f)
		}
	}
	explained := slices.ContainsFunc(p.Problems, func(f mesh.Finding) bool { return f.Code == codeUnreadable })
	if p.hasIstio && len(p.revisions) == 0 && !explained {
		f := mesh.Finding{
			Code: codeUnreadable, Level: mesh.LevelWarning, Message: "no meshConfig was found, so its protections are not checked",
			Fix: "include the IstioOperator, or the output of: kubectl -n istio-system get configmap istio istio-ca-root-cert -o yaml",
		}
		if !p.input.InCluster {
			p.Warnings = append(p.Warnings, f)
			f.Level = mesh.LevelError
			p.Unreliable = append(p.Unreliable, f)
		} else {
			f.Fix = "name istiod's namespace with --istio-namespace, or restore its ConfigMap istio or istio-REVISION"
			problems = append(problems, f)
		}
	}
	for _, f := range problems {
		if f.Code == codeUnreadable {
			f.Level = mesh.LevelError
		}
		if !isError(f) {
			p.Warnings = append(p.Warnings, f)
			continue
		}
		p.Blockers = append(p.Blockers, f)
		if f.Code != codeProtection {
			p.Unreliable = append(p.Unreliable, f)
		}
	}
	if p.in.Installed { // before that, no pod can move, and applying MeshSettings is part of the next step
		p.Blockers = append(p.Blockers, p.Gaps...)
	}
}

// meshWideKinds apply to all namespaces when they are in the root namespace.
var meshWideKinds = []string{
	config.KindAuthorizationPolicy, config.KindPeerAuthentication, config.KindRequestAuthentication, config.KindDestinationRule,
	config.KindSidecar, config.KindServiceEntry, config.KindTelemetry, config.KindMeshSettings, config.KindEnvoyFilter,
	"WasmPlugin", "ProxyConfig",
}

// checkObjects assigns the errors of analyze to namespaces.
func (p *planner) checkObjects() {
	for _, name := range p.input.Objects {
		if name.Namespace != "" && name.Namespace != mesh.SystemNamespace && (name.Kind != config.KindService || !p.input.InCluster) {
			p.namespace(name.Namespace)
		}
	}
	compiled, _ := compile(p.spec)
	roots := append(compiled.Roots(), mesh.SystemNamespace)
	usualFix := map[string]string{}
	for _, code := range mesh.Codes() {
		usualFix[code.ID] = code.Do
	}
	for _, f := range p.input.Findings {
		f.Fix = cmp.Or(f.Fix, usualFix[f.Code])
		if p.hasIstio && (f.Code == guard.CodeMisses || f.Code == guard.CodeUnmetTLS || f.Code == guard.CodeLax) {
			f.Level = mesh.LevelError // the move can lose a protection, or the traffic
		}
		kind, name, _ := strings.Cut(f.Object, " ")
		namespace, _, named := strings.Cut(name, "/")
		everywhere := !named || slices.Contains(roots, namespace) && slices.Contains(meshWideKinds, kind)
		switch {
		case f.Code == mesh.CodeSidecarsMutual:
			// It breaks clients, which may be in any namespace.
			if n := p.namespaces[namespace]; !p.input.InCluster || everywhere && p.istioPods > 0 || n != nil && n.IstioPods > 0 {
				f.Code, f.Level, f.Fix = codeWorkload, mesh.LevelError, "use PERMISSIVE"
				f.Message = "with DISABLE, Istio's sidecars reject the mTLS that Isthmus's sidecars send them"
				p.Blockers = append(p.Blockers, f)
			}
		case f.Code == envoyfilter.CodeLua && p.hasIstio: // Istio ran the script; after the move, an administrator decides
			p.enable(f, with(nil, settings.LuaNamespaces.Field, joined(list(p.spec, settings.LuaNamespaces.Field), []any{namespace})))
		case f.Code == envoyfilter.CodeHeaderCase:
			p.enable(f, with(nil, "defaultConfig.proxyHeaders.preserveHttp1HeaderCase", true))
		case f.Level == mesh.LevelWarning && f.Code != mesh.CodeSkipped:
			p.Warnings = append(p.Warnings, f)
		case !isError(f):
		case everywhere, strings.Contains(f.Message, "more findings are not shown"): // those may be in any namespace
			p.Blockers = append(p.Blockers, f)
		default:
			p.namespace(namespace).Blockers = append(p.namespace(namespace).Blockers, f)
		}
	}
}

// enable adds what an EnvoyFilter needs to the printed MeshSettings. As with the other gaps, only an installation is blocked.
func (p *planner) enable(f mesh.Finding, setting fields) {
	p.spec = merged(p.spec, setting)
	if f.Fix = applySettings; p.in.Installed {
		p.Blockers = append(p.Blockers, f)
	}
}

// checkTrust finds what keeps the sidecars of the two meshes from using mTLS with each other.
func (p *planner) checkTrust() {
	if p.input.InCluster && p.istioPods == 0 {
		return
	}
	own := cmp.Or(p.in.TrustDomain, "CLUSTER.FEDERATION")
	for _, r := range p.revisions {
		if slices.Contains(list(r.written, aliasesKey), any(own)) {
			continue
		}
		change := fmt.Sprintf("add %s to %s in the meshConfig of %s", own, aliasesKey, r.ID())
		p.IstioChanges = append(p.IstioChanges, change)
		if p.in.TrustDomain != "" {
			p.Blockers = append(p.Blockers, r.finding(codeTrust, aliasesKey, "Istio's sidecars reject identities of the trust domain "+own, change))
		}
	}
	if len(p.revisions) == 0 {
		p.IstioChanges = append(p.IstioChanges, "add "+own+" to "+aliasesKey+" in Istio's meshConfig")
	}
	p.IstioChanges = append(p.IstioChanges, "make Istio trust the Isthmus root CA, which this command cannot verify: have Istio's CA "+
		"sign the output of 'isthmus trust root csr', and pass the result to 'isthmus trust root import'; or else add the cluster's "+
		"trust anchor to caCertificates in the meshConfig, set ISTIO_MULTIROOT_MESH=true in istiod and PROXY_CONFIG_XDS_AGENT=true in "+
		"defaultConfig.proxyMetadata, and restart Istio's pods")
	f := mesh.Finding{Code: codeTrust, Level: mesh.LevelError}
	switch {
	case p.rootProblem != nil && p.TrustsIstio() && len(p.revisions) > 0: // among the Problems
	case p.rootProblem != nil:
		p.Blockers, p.Unreliable = append(p.Blockers, *p.rootProblem), append(p.Unreliable, *p.rootProblem)
	case p.in.Root == nil && !p.input.InCluster:
		f.Level, f.Message = mesh.LevelWarning, "the files lack Istio's root certificate, so trustIstio cannot be derived"
		f.Fix = "include the output of: kubectl -n istio-system get configmap " + istioinstall.RootMap + " -o yaml"
		p.Warnings = append(p.Warnings, f)
	case p.in.Root == nil && p.in.Unlisted == nil:
		f.Message = "Istio's namespace lacks the ConfigMap " + istioinstall.RootMap
		f.Fix = "check that istiod runs; it writes its root certificate there"
		p.Blockers = append(p.Blockers, f)
	case p.in.Installed && !p.TrustsIstio() && p.in.SettingsErr == nil:
		f.Object, f.Message, f.Fix = settingsID, "trustIstio is not set, so the two meshes cannot use mTLS with each other", applySettings
		p.Blockers = append(p.Blockers, f)
	}
	if p.in.Installed && p.in.TrustDomain == "" {
		f.Object, f.Message = "", "the cluster is in no federation, so it has no trust domain that Istio could accept"
		f.Fix = "run isthmus cluster init or isthmus cluster join"
		p.Blockers = append(p.Blockers, f)
	}
}

func (p *planner) decideStates() {
	for _, name := range slices.Sorted(maps.Keys(p.namespaces)) {
		n := p.namespaces[name]
		block := func(pods []string, message, fix string) {
			if len(pods) > 0 {
				n.Blockers = append(n.Blockers, mesh.Finding{
					Code: codeWorkload, Level: mesh.LevelError, Object: "Pod " + name + "/" + pods[0],
					Message: message + ": " + several.Of(pods, 3), Fix: fix,
				})
			}
		}
		block(n.ambient, "pods in Istio's ambient mesh cannot use mTLS with Isthmus's sidecars", "switch the namespace to Istio's sidecars first")
		if p.TrustsIstio() && p.istioPods > 0 {
			block(n.unlabelled, "Istio's proxies send plaintext to pods without the label "+istiotrust.Label+"="+istiotrust.Mutual, "restart them")
		}
		switch {
		case len(n.Blockers) > 0:
			n.State = Blocked
		case n.IstioPods == 0 && n.IsthmusPods > 0:
			n.State = Moved
		case len(p.Blockers) > 0:
			n.State = Blocked
		case n.IsthmusPods > 0:
			n.State = Moving
		default:
			n.State = Ready
		}
		p.Namespaces = append(p.Namespaces, n)
	}
}

func (p *planner) nextStep() string {
	switch {
	case len(p.Blockers) > 0:
		return "Resolve what blocks all namespaces, and run this command again."
	case !p.input.InCluster:
		return "Resolve any blockers, then run isthmus migrate on the cluster, without files."
	case !p.hasIstio && p.TrustsIstio():
		return "Istio is gone. Stop trusting its CA: " + applySettings
	case !p.hasIstio:
		return "None: the cluster has no Istio."
	case !p.in.Installed:
		return "Install Isthmus with the Helm values above, and create or join a federation. Then run: " + applySettings
	case p.IstioRemovable:
		return "Istio can be removed. First check for workloads that have no pod now, such as CronJobs. Keep Istio's CRDs and " +
			"the root namespace with its objects. Afterwards, run this command again."
	}
	// Sidecars move first, and a namespace that has started goes before the others.
	for _, state := range []State{Moving, Ready} {
		for _, n := range p.Namespaces {
			if n.State == state && n.IstioPods > n.gateways {
				return fmt.Sprintf("Move %s in %[2]s: kubectl label namespace %[2]s istio-injection- istio.io/rev- isthmus.dev/inject=enabled "+
					"&& kubectl -n %[2]s rollout restart deployment,statefulset,daemonset", output.Count(n.IstioPods-n.gateways, "pod"), n.Name)
			}
		}
	}
	if p.BlockerCount() > 0 {
		return "Resolve the blockers of the remaining namespaces, and run this command again."
	}
	return "Only Istio's gateways are left. Move them in place, as docs/from-istio.md describes."
}
