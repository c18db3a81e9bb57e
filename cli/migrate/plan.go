package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule/istiotrust"
	"isthmus.dev/isthmus/trust/crosscert"
)

// Input is a cluster or a set of files.
type Input struct {
	Istio istio.Configuration
	// Objects are of every kind, as decoded JSON. In files, one without a namespace is in DefaultNamespace.
	Objects          []map[string]any
	DefaultNamespace string
	// Findings are those of reading files.
	Findings []mesh.Finding
	// Analyze returns the findings about the objects after the move, with a MeshSettings.
	Analyze func(objects []map[string]any, settings map[string]any) []mesh.Finding
	// InCluster is false for files, which show no running pods. Kubeconfig and Context select the cluster in printed commands.
	InCluster           bool
	Kubeconfig, Context string
	Pods                []istio.Pod
	Injectors           Injectors
	// Trust is nil if no control plane responded.
	Trust *adminpb.TrustStatusResponse
	// Handshake is the control plane's check of a pod of Istio's; nil if it made none.
	Handshake *health.Check
	// Granted are the namespaces from which the federation lets the cluster export.
	Granted []string
	// SecretsErr says why Objects may lack Istio's Secrets, of which it has only the names. Annotations reads those of one; it may be nil.
	SecretsErr  error
	Annotations func(namespace, secret string) map[string]string
	// Denied names the resources that could not be listed, and Unchecked describes what else is unknown.
	Denied, Unchecked []string
	ClusterDomain     mesh.ClusterDomain
	Now               time.Time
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
	// BlockedBy names a blocked object of another namespace that its proxies would use.
	BlockedBy string `json:"blockedBy,omitempty"`

	gateways int  // among IstioPods
	relabel  bool // the Namespace selects Istio's injector
	// ambient and unlabelled name the pods with those roles.
	ambient, unlabelled []string
	// staying names the pods of Istio's Gateway API Gateways, which are istiod's until its removal.
	staying []string
	// notServing names the gateways that have our proxy, and do not serve all their listeners.
	notServing []string
}

// Plan is the result of isthmus migrate, as -o json prints it.
type Plan struct {
	HelmValues   map[string]any `json:"helmValues"`
	MeshSettings map[string]any `json:"meshSettings"`
	IstioChanges []string       `json:"istioChanges"`
	IstioRoots   []Root         `json:"istioRoots"`
	// Blockers apply to every namespace that has not moved.
	Blockers    []mesh.Finding `json:"blockers"`
	Namespaces  []*Namespace   `json:"namespaces"`
	Warnings    []mesh.Finding `json:"warnings"`
	Differences []string       `json:"differences"`
	// DifferenceIDs name the rows of differences.yaml that match, whatever their effect.
	DifferenceIDs []string `json:"differenceIDs"`
	// Skipped names the workloads that stay without a sidecar when their namespace moves.
	Skipped []string `json:"skipped,omitempty"`
	// HarmlessValues are Istio's Helm values and meshConfig fields that need no counterpart, whether or not they are changed.
	HarmlessValues []string `json:"harmlessValues,omitempty"`
	// Unchecked describes what the states of the namespaces do not cover.
	Unchecked      []string `json:"unchecked"`
	IstioRemovable bool     `json:"istioRemovable"`
	// Steps are those that remain. Next describes the first, or says why there is none.
	Steps []Step `json:"steps"`
	Next  string `json:"next"`
	// Unreliable are the errors because of which MeshSettings must not be applied.
	Unreliable []mesh.Finding `json:"-"`
	// SettingsFindings are what -o yaml reports.
	SettingsFindings []mesh.Finding `json:"-"`
}

// planner holds the state of one call of [New].
type planner struct {
	Plan
	*Comparison
	links
	input      Input
	namespaces map[string]*Namespace
	roles      map[istio.Role]int
	// istioPods is the number of Istio's proxies, and staying of those among them that outlast istiod.
	// hasIstio is also set if only its control plane or its meshConfig is left, but not for what outlasts istiod.
	istioPods      int
	staying        int
	hasIstio       bool
	rootNamespaces []string
	// group is nil in the plan of a single cluster. meshPods and meshHasIstio are istioPods and hasIstio of all its clusters.
	group        *group
	meshPods     int
	meshHasIstio bool

	objects   []*object
	byKind    map[string][]*object
	byID      map[string]*object
	roleOf    map[string]istio.Role  // by the pod's ID
	workloads map[string][]*workload // by namespace
	proxies   labelIndex             // the workloads that have our proxy after the move

	// findings are not yet sorted into warnings and blockers. unserved has the Gateways whose lack of pods they explain.
	findings []mesh.Finding
	unserved map[string]bool
	// blocksSidecars and blocksGateways name a blocked object that such proxies use in every namespace.
	blocksSidecars, blocksGateways string

	// due has the IDs of the steps that are needed, and awaited has the Blockers that those resolve.
	due          map[string]bool
	awaited      []mesh.Finding
	withoutAlias []*revision
}

// New plans a migration. Its cost is linear in the input and in what its selectors match, apart from sorting the namespaces.
func New(in Input) Plan {
	p := newPlanner(in)
	p.checkAlone()
	p.check()
	p.conclude()
	otherwise := p.planSteps()
	p.Next = nextOf(p.Steps, otherwise)
	return p.Plan
}

func newPlanner(in Input) *planner {
	p := &planner{
		Comparison: Compare(in.Istio, in.Now), input: in, namespaces: map[string]*Namespace{}, roles: map[istio.Role]int{},
		byKind: map[string][]*object{}, byID: map[string]*object{}, roleOf: map[string]istio.Role{},
		workloads: map[string][]*workload{}, proxies: labelIndex{}, unserved: map[string]bool{}, due: map[string]bool{},
		Plan: Plan{
			IstioChanges: []string{}, Blockers: []mesh.Finding{}, Namespaces: []*Namespace{}, Warnings: []mesh.Finding{},
			Differences: []string{}, DifferenceIDs: []string{}, Unchecked: append([]string{}, in.Unchecked...), Steps: []Step{},
		},
	}
	compiled, _ := compile(p.spec)
	p.rootNamespaces = append(compiled.Roots(), mesh.SystemNamespace)
	p.index()
	p.readValues()
	p.findLinks()
	p.countPods()
	outlasting := p.staying+len(p.eastWest) > 0
	p.hasIstio = !in.InCluster || p.istioPods-p.staying+p.roles[istio.Istiod]+len(in.Istio.MeshConfigs) > 0 ||
		outlasting && !p.TrustsIstio()
	p.meshPods, p.meshHasIstio = p.istioPods, p.hasIstio || outlasting
	return p
}

// check finds the blockers and the warnings.
func (p *planner) check() {
	p.checkConfiguration()
	p.groupPods()
	p.moveWorkloads()
	p.checkGateways()
	p.checkHandOver()
	p.analyze()
	p.checkOtherProjects()
	p.checkNetworkPolicies()
	p.checkUndeclaredPorts()
	p.checkInjectors()
	if p.hasIstio {
		p.checkIngresses()
		p.compareWithIstio()
		p.accountForValues()
		p.noteUnchecked()
	}
	p.assignFindings()
	p.checkTrust()
	p.checkTwins()
	p.checkHandshake()
}

// conclude completes the plan, apart from its steps.
func (p *planner) conclude() {
	p.decideStates()
	spec := p.trusting()
	if !p.meshHasIstio {
		spec = maps.Clone(spec)
		delete(spec, settings.TrustIstio.Field)
		delete(spec, settings.IstioGateways.Field)
	}
	p.MeshSettings, p.HelmValues = p.object(spec), p.helmValues()
	p.IstioRoots, p.SettingsFindings = p.trustedRoots(spec), p.settingsFindings()
	for i, f := range p.Blockers {
		if f.Fix == applySettings && p.group != nil {
			p.Blockers[i].Fix = p.applyCommand()
		}
	}
}

func nextOf(steps []Step, otherwise string) string {
	if len(steps) == 0 {
		return otherwise
	}
	return strings.TrimSuffix(steps[0].Purpose+" Run: "+strings.Join(steps[0].Commands, " && "), " Run: ")
}

func (p *planner) noteUnchecked() {
	if !p.input.InCluster {
		p.Unchecked = append(p.Unchecked, "running pods, gateways and injectors, and all objects that the files lack, such as "+
			"pod templates, NetworkPolicies, monitors and what operators create; run isthmus migrate on the cluster")
	}
	p.Unchecked = append(p.Unchecked, "whether the istiod of a cluster outside this plan watches this one",
		"the contents of Secrets, and firewall rules other than NetworkPolicy")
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
		p.roleOf["Pod "+pod.Namespace+"/"+pod.Name] = pod.Role
		if pod.Role == istio.Istiod || pod.Role == istio.IstioCNI {
			continue
		}
		n := p.namespace(pod.Namespace)
		switch pod.Role {
		case istio.IsthmusUnlabelled:
			n.unlabelled = append(n.unlabelled, pod.Name)
		case istio.IstioAmbient:
			n.ambient = append(n.ambient, pod.Name)
			p.blocksSidecars = cmp.Or(p.blocksSidecars, "Pod "+pod.Namespace+"/"+pod.Name) // any proxy may call it
			p.blocksGateways = p.blocksSidecars
		case istio.IstioIngress, istio.IstioEgress:
			n.gateways++
			if labelsOf(p.find("Pod", pod.Namespace, pod.Name))[managedLabel] != "" {
				n.staying, p.staying = append(n.staying, "pod/"+pod.Name), p.staying+1
			}
		}
		if pod.Role == istio.Isthmus || pod.Role == istio.IsthmusUnlabelled {
			n.IsthmusPods++
		} else {
			n.IstioPods++
			p.istioPods++
		}
	}
}

var optionalGroups = []string{"monitoring.coreos.com", "policy.linkerd.io", "cert-manager.io"}

// checkConfiguration sorts the findings about the meshConfig. What could not be read blocks every namespace.
func (p *planner) checkConfiguration() {
	problems := slices.Clone(p.Problems)
	for _, resource := range p.input.Denied {
		// An API server also denies what it does not serve, and no traffic of Istio's pods depends on these.
		if _, group, _ := strings.Cut(resource, "."); slices.Contains(optionalGroups, group) {
			p.Unchecked = append(p.Unchecked, resource+": no permission to list them")
			continue
		}
		f := unknown(resource, "no permission to list them in all namespaces")
		f.Fix = "repeat the command as a user who may list them"
		problems = append(problems, f)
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
		p.await(stepSettings, p.Gaps...)
	}
}

// checkTrust finds what keeps the sidecars of the two meshes from using mTLS with each other.
func (p *planner) checkTrust() {
	if p.input.InCluster && (p.meshPods == 0 || !p.hasIstio) {
		return
	}
	if conflict := p.NameConflict(); conflict != nil {
		p.Blockers = append(p.Blockers, *conflict)
	}
	own := strings.Join(p.trustDomains(), ", ")
	for _, r := range p.revisions {
		if subset(p.trustDomains(), texts(list(r.written, aliasesKey))) {
			continue
		}
		change := fmt.Sprintf("add %s to %s in the meshConfig of %s", own, aliasesKey, r.ID())
		p.IstioChanges, p.withoutAlias = append(p.IstioChanges, change), append(p.withoutAlias, r)
		if p.in.TrustDomain != "" {
			p.await(stepAlias, r.finding(codeTrust, aliasesKey, "Istio's sidecars reject identities of the trust domain "+own, change))
		}
	}
	if len(p.revisions) == 0 {
		p.IstioChanges = append(p.IstioChanges, "add "+own+" to "+aliasesKey+" in Istio's meshConfig")
	}
	p.checkCertificate()
	f := mesh.Finding{Code: codeTrust, Level: mesh.LevelError}
	switch {
	case p.rootProblem != nil && p.TrustsIstio() && len(p.revisions) > 0: // among the Problems
	case p.rootProblem != nil:
		p.Blockers, p.Unreliable = append(p.Blockers, *p.rootProblem), append(p.Unreliable, *p.rootProblem)
	case p.in.Root == nil && !p.input.InCluster:
		f.Level, f.Message = mesh.LevelWarning, "the files lack Istio's root certificate, so trustIstio cannot be derived"
		f.Fix = "include the output of: kubectl -n istio-system get configmap " + istio.RootMap + " -o yaml"
		p.Warnings = append(p.Warnings, f)
	case p.in.Root == nil && p.in.Unlisted == nil:
		f.Message = "Istio's namespace lacks the ConfigMap " + istio.RootMap
		f.Fix = "check that istiod runs; it writes its root certificate there"
		p.Blockers = append(p.Blockers, f)
	case p.in.Installed && !p.TrustsIstio() && p.in.SettingsErr == nil:
		f.Object, f.Message, f.Fix = settingsID, "trustIstio is not set, so the two meshes cannot use mTLS with each other", applySettings
		p.await(stepSettings, f)
	}
	if p.in.Installed && p.in.TrustDomain == "" && p.group == nil {
		f.Object, f.Message = "", "the cluster is in no federation, so it has no trust domain that Istio could accept"
		f.Fix = "run isthmus cluster init or isthmus cluster join"
		p.Blockers = append(p.Blockers, f)
	}
}

// checkHandshake has the moves wait until the control plane has verified the chain of one of Istio's pods.
func (p *planner) checkHandshake() {
	sidecars, moved := false, false
	for namespace, all := range p.workloads {
		for _, w := range all {
			sidecars = sidecars || w.istio > 0 && !w.gateway
			moved = moved || w.ours > 0 && namespace != mesh.SystemNamespace
		}
	}
	check := cmp.Or(p.input.Handshake, &health.Check{
		Message: "the control plane has made no handshake with a pod of Istio's",
		Hint:    "apply the MeshSettings, upgrade the control plane to this release, and keep a pod with Istio's sidecar running",
	})
	switch {
	case !p.input.InCluster || check.Status == health.OK:
	case !sidecars || moved && check.Status != health.Fail: // a NetworkPolicy may close the namespaces that are left
		if p.istioPods > 0 {
			p.Unchecked = append(p.Unchecked, "whether our sidecars accept the certificates of Istio's remaining pods")
		}
	case p.input.Trust == nil:
		p.due[stepVerify] = true
		p.Unchecked = append(p.Unchecked, "whether our sidecars accept the certificates of Istio's pods")
	default:
		p.await(stepVerify, mesh.Finding{Code: codeTrust, Level: mesh.LevelError, Message: check.Message, Fix: check.Hint})
	}
}

// checkCertificate finds out whether Istio's proxies accept our root CA.
func (p *planner) checkCertificate() {
	if chain := p.istioChain(); len(chain) > 0 && chain[0].GetNotAfterUnix() > p.input.Now.Unix() {
		return
	}
	if slices.ContainsFunc(list(p.first().written, "caCertificates"), func(entry any) bool {
		roots, err := crosscert.Read([]byte(text(entry, "pem")))
		return err == nil && !crosscert.Foreign(roots[0])
	}) {
		p.Unchecked = append(p.Unchecked, "whether Istio's proxies have loaded the current Isthmus root CA from caCertificates")
		return
	}
	change := "have Istio's CA certify the Isthmus root CA"
	if len(p.activeRoot().GetChain()) > 0 && p.istioChain() == nil {
		change = "add the Isthmus root CA to caCertificates in Istio's meshConfig"
	} else if !p.signsOffline() {
		change += ": isthmus trust root certify"
	}
	p.IstioChanges, p.due[stepCertify] = append(p.IstioChanges, change), true
	if p.input.Trust != nil {
		p.await(stepCertify, mesh.Finding{
			Code: codeTrust, Level: mesh.LevelError, Message: "Istio's proxies do not trust the Isthmus root CA", Fix: change,
		})
	}
}

// istioChain returns the chain of our active root CA, if it ends with a root of Istio's.
func (p *planner) istioChain() []*adminpb.TrustCertificate {
	compiled, _ := compile(p.trusting())
	if root := p.activeRoot(); compiled.Istio != nil && command.CertifiedUnder(root, compiled.Istio.Certificates()) {
		return root.GetChain()
	}
	return nil
}

// activeRoot returns nil if it is unknown.
func (p *planner) activeRoot() *adminpb.TrustRoot {
	for _, root := range p.input.Trust.GetRoots() {
		if root.GetState() == "active" {
			return root
		}
	}
	return nil
}

// trustDomains returns those that Istio must accept. Names that the user has yet to choose are in upper case.
func (p *planner) trustDomains() []string {
	if p.group == nil {
		return []string{cmp.Or(p.in.TrustDomain, "CLUSTER.FEDERATION")}
	}
	return terminal.Map(namesOf(p.group.members), func(name string) string { return name + "." + cmp.Or(p.group.federation, "FEDERATION") })
}

func (p *planner) decideStates() {
	for _, name := range slices.Sorted(maps.Keys(p.namespaces)) {
		n := p.namespaces[name]
		block := func(pods []string, message, fix string) {
			if len(pods) > 0 {
				n.Blockers = append(n.Blockers, mesh.Finding{
					Code: codeWorkload, Level: mesh.LevelError, Object: "Pod " + name + "/" + pods[0],
					Message: message + ": " + hint.Several(pods, 3), Fix: fix,
				})
			}
		}
		block(n.ambient, "pods in Istio's ambient mesh cannot use mTLS with Isthmus's sidecars", "switch the namespace to Istio's sidecars first")
		if p.TrustsIstio() && p.meshPods > 0 {
			block(n.unlabelled, "Istio's proxies send plaintext to pods without the label "+istiotrust.Label+"="+istiotrust.Mutual, "restart them")
		}
		if len(n.Blockers) == 0 && (n.IstioPods > n.gateways || n.relabel || !p.input.InCluster) {
			n.BlockedBy = p.blocksSidecars
		}
		if len(n.Blockers) == 0 && n.gateways > 0 {
			n.BlockedBy = cmp.Or(n.BlockedBy, p.blocksGateways)
		}
		switch {
		case len(n.Blockers) > 0, n.BlockedBy != "":
			n.State = Blocked
		case n.IstioPods == 0 && n.IsthmusPods > 0 && !n.relabel && len(n.notServing) == 0:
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
