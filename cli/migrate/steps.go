package migrate

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// Step is one step of a move. It may run once the steps before it have finished.
type Step struct {
	// ID is the kind of step. Namespace is set for the kinds that move pods.
	ID        string `json:"id"`
	Namespace string `json:"namespace,omitempty"`
	// Context is the kubectl context of the cluster that the commands change; empty for the current one of --kubeconfig.
	Context string `json:"context"`
	Purpose string `json:"purpose"`
	// Commands are lines for a POSIX shell. Without any, Purpose says what to do.
	Commands []string `json:"commands"`
	// Undo reverts the step, once the later steps are reverted.
	Undo []string `json:"undo,omitempty"`
}

// The values of Step.ID, in the order of a move.
const (
	stepInstall   = "install"
	stepJoin      = "join"
	stepSettings  = "settings"
	stepCertify   = "certify"
	stepAlias     = "alias"
	stepVerify    = "verify"
	stepExport    = "export"
	stepMove      = "move"
	stepReplace   = "replace"
	stepWait      = "wait"
	stepUnlink    = "unlink"
	stepTakeOver  = "take-over"
	stepRemove    = "remove-istio"
	stepDistrust  = "distrust"
	stepUncertify = "uncertify"
)

// The values of Plan.Next for blockers that no step resolves.
const (
	resolveFirst = "Resolve what blocks all namespaces, and run this command again."
	resolveRest  = "Resolve the remaining blockers, and run this command again."
)

// The names of a new installation come from the user's shell, which stops if they are not set.
const clusterVariable, federationVariable = `"${CLUSTER:?}"`, `"${FEDERATION:?}"`

const patience = "--timeout=10m"

var shellSafe = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// command returns a shell line that addresses the planned cluster.
func (p *planner) command(program string, args ...string) string {
	words, contextFlag := []string{program}, "--context"
	if program == "helm" {
		contextFlag = "--kube-context"
	}
	if p.input.Kubeconfig != "" {
		words = append(words, "--kubeconfig", p.input.Kubeconfig)
	}
	if p.input.Context != "" {
		words = append(words, contextFlag, p.input.Context)
	}
	return strings.Join(terminal.Map(append(words, args...), quoted), " ")
}

func quoted(word string) string {
	if shellSafe.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

func (p *planner) kubectl(namespace string, args ...string) string {
	return p.command("kubectl", append([]string{"-n", namespace}, args...)...)
}

// isthmus returns a command that reads Istio's namespace.
func (p *planner) isthmus(args ...string) string {
	for _, namespace := range p.in.Named {
		args = append(args, "--istio-namespace", namespace)
	}
	return p.command("isthmus", args...)
}

func (p *planner) applyCommand() string {
	args := []string{"migrate", "-o", "yaml"}
	if p.group != nil {
		args = append(args, "--contexts", strings.Join(terminal.Map(p.group.members, func(m *member) string { return m.input.Context }), ","))
	}
	return p.isthmus(args...) + " | " + p.command("kubectl", "apply", "-f", "-")
}

// step appends a step. The result is valid until the next call.
func (p *planner) step(id, purpose string, commands ...string) *Step {
	p.Steps = append(p.Steps, Step{ID: id, Context: p.input.Context, Purpose: purpose, Commands: terminal.OrEmpty(commands)})
	return &p.Steps[len(p.Steps)-1]
}

// await adds a blocker of all namespaces that a step resolves.
func (p *planner) await(step string, blockers ...mesh.Finding) {
	p.Blockers, p.awaited = append(p.Blockers, blockers...), append(p.awaited, blockers...)
	p.due[step] = p.due[step] || len(blockers) > 0
}

// planSteps lists the remaining steps, as far as no blocker stands before them. It returns what to do if there is none.
func (p *planner) planSteps() (otherwise string) {
	switch {
	case len(p.Blockers) > len(p.awaited):
		return resolveFirst
	case !p.input.InCluster:
		return "Resolve any blockers, then run isthmus migrate on the cluster, without files."
	}
	p.prepareSteps()
	if p.endsBeforeMoves() {
		return resolveFirst
	}
	blocked := p.namespaceSteps()
	if !blocked || !p.hasIstio {
		p.removalSteps()
	}
	if blocked || len(p.Blockers) > 0 {
		return resolveRest
	}
	return "None: the cluster has no Istio."
}

// namespaceSteps moves the namespaces that are not blocked.
func (p *planner) namespaceSteps() (blocked bool) {
	for _, n := range p.inOrder() {
		if len(n.Blockers) > 0 || n.BlockedBy != "" {
			blocked = true
		} else if p.hasIstio {
			p.moveSteps(n)
		}
	}
	return blocked
}

func (p *planner) prepareSteps() {
	if p.hasIstio && !p.in.Installed {
		commands := p.withValues(p.HelmValues, "", "install")
		commands[1] += " --cluster " + clusterVariable + " --federation " + federationVariable
		p.step(stepInstall, "Install Isthmus beside Istio. First set CLUSTER to a name for this cluster and FEDERATION to a DNS name "+
			"for the mesh, and export ISTHMUS_REGISTRY and ISTHMUS_TAG.", commands...).Undo = []string{p.command("isthmus", "uninstall", "--yes")}
	}
	p.settingsStep()
	p.certifyStep()
	p.aliasSteps()
	p.verifyStep()
}

func (p *planner) settingsStep() {
	if p.hasIstio && !p.in.Installed || p.due[stepSettings] {
		purpose := "Apply the MeshSettings, with which Isthmus trusts Istio's workloads."
		if slices.Contains(p.Differences, luaWarning) {
			purpose += " " + luaWarning
		}
		p.step(stepSettings, purpose, p.applyCommand())
	}
}

func (p *planner) verifyStep() {
	if p.due[stepVerify] {
		p.step(stepVerify, "Have the check "+istiotrust.HandshakeCheck+" verify the certificate chain of one of Istio's pods.",
			p.isthmus("check", "--no-canary"))
	}
}

// endsBeforeMoves reports whether the plan has no moves yet. Without a control plane, it previews them after the step verify.
func (p *planner) endsBeforeMoves() bool {
	return p.due[stepVerify] && p.input.Trust != nil || p.due[stepTwin]
}

// signsOffline reports whether Istio's CA is an intermediate one, which usually cannot sign a CA, or has its key elsewhere.
func (p *planner) signsOffline() bool {
	return p.group != nil || p.find("Secret", p.istioNamespace(), CASecret) != nil || !isDefault("", p.istioValue("global.caAddress"))
}

// atAuthority returns a command for the authority cluster. If that is outside the plan, the user's shell names its context.
func (p *planner) atAuthority(args ...string) string {
	switch {
	case p.group == nil:
		return p.command("isthmus", args...)
	case p.group.authority != nil:
		return p.group.authority.command("isthmus", args...)
	}
	return (&planner{input: Input{Kubeconfig: p.input.Kubeconfig}}).command("isthmus", args...) + ` --context "${AUTHORITY_CONTEXT:?}"`
}

// certifyStep is left to one cluster of a group, because the federation has one certificate.
func (p *planner) certifyStep() {
	if !p.due[stepCertify] || p.corporateStep() ||
		p.group != nil && slices.ContainsFunc(p.group.Steps, func(s Step) bool { return s.ID == stepCertify }) {
		return
	}
	if !p.signsOffline() {
		p.step(stepCertify, "Have Istio's CA certify the Isthmus root CA.", p.isthmus("trust", "root", "certify"))
		return
	}
	const root = `"${ISTIO_ROOT_CERT:?}"`
	step := p.step(stepCertify, "Have Istio's root CA certify the Isthmus root CA. "+
		"First set ISTIO_ROOT_CERT and ISTIO_ROOT_KEY to its files, or run openssl where the key is.",
		p.atAuthority("trust", "root", "csr")+" >isthmus-root.csr",
		"openssl x509 -req -in isthmus-root.csr -CA "+root+` -CAkey "${ISTIO_ROOT_KEY:?}" -copy_extensions copy -days 365 -out isthmus-root.crt`,
		p.atAuthority("trust", "root", "import", "-f", "isthmus-root.crt")+" -f "+root)
	if p.group != nil && p.group.authority != nil {
		step.Context = p.group.authority.input.Context
	}
}

// corporateStep reports whether another CA certifies our root CA, which can have only one certificate. It then adds the alternative.
func (p *planner) corporateStep() bool {
	chain := p.activeRoot().GetChain()
	if len(chain) == 0 || p.istioChain() != nil {
		return false
	}
	p.step(stepCertify, "The Isthmus root CA keeps its certificate from "+chain[0].GetIssuer()+". Add the output of "+
		"'isthmus trust bundle --format pem' to caCertificates in Istio's meshConfig; see docs/from-istio.md.")
	return true
}

func (p *planner) aliasSteps() {
	for _, r := range p.withoutAlias {
		p.aliasStep(r)
	}
}

// aliasStep patches the ConfigMap only if nothing would revert that.
func (p *planner) aliasStep(r *revision) {
	own := strings.Join(p.trustDomains(), ", ")
	purpose := "Add " + own + " to " + aliasesKey + " in Istio's meshConfig. Istio's sidecars then close their open TCP connections."
	changed := merged(r.written, fields{aliasesKey: items(p.trustDomains())})
	// The shell supplies the names that the user has yet to choose. Those in a name that exists are in lower case.
	named := strings.NewReplacer("CLUSTER.FEDERATION", "'"+clusterVariable+"."+federationVariable+"'",
		`.FEDERATION\n`, ".'"+federationVariable+`'\n`, `.FEDERATION"`, ".'"+federationVariable+`'"`)
	switch by := ownerOf(p.find("ConfigMap", r.Namespace, r.Name)); {
	case r.Namespace == aksNamespace:
		p.step(stepAlias, purpose+" On AKS, edit the revision's shared ConfigMap.")
	case by.restores():
		p.step(stepAlias, purpose+" Make the change in "+by.name+", which manages "+r.ID()+".")
	case by.release != "":
		upgrade := func(meshConfig fields) string {
			aliases := encoded(texts(list(meshConfig, aliasesKey)))
			return p.helmUpgrade(by, "ISTIOD_CHART", "--set-json", "meshConfig."+aliasesKey+"="+string(aliases))
		}
		p.step(stepAlias, purpose+" First set ISTIOD_CHART to the chart of "+by.name+". If that wraps Istio's, prefix the value's name.",
			named.Replace(upgrade(changed))).Undo = []string{upgrade(r.written)}
	default:
		patch := func(meshConfig string) string {
			return p.kubectl(r.Namespace, "patch", "configmap", r.Name, "-p", string(encoded(with(nil, "data.mesh", meshConfig))))
		}
		written, _ := yaml.Marshal(changed) // decoded JSON always encodes
		p.step(stepAlias, purpose+" Also add it to the values that install Istio.",
			named.Replace(patch(string(written)))).Undo = []string{patch(r.Text)}
	}
}

// inOrder puts a namespace that has started first, and those with gateways last.
func (p *planner) inOrder() []*Namespace {
	rank := func(n *Namespace) int {
		if n.IsthmusPods > 0 {
			return 0
		}
		return 1 + min(n.gateways, 1)
	}
	return slices.SortedStableFunc(slices.Values(p.Namespaces), func(a, b *Namespace) int { return rank(a) - rank(b) })
}

// script is the commands of a step, and those that revert it.
type script struct {
	do, undo []string
	// labelled are the objects whose labels, or whose template's, the commands change.
	labelled []fields
	// first is what the user must do before the commands.
	first string
}

// add appends a command. undo is empty if going back needs none.
func (s *script) add(do, undo string) {
	s.do = append(s.do, do)
	if undo != "" {
		s.undo = append(s.undo, undo)
	}
}

// restoring returns the argument of kubectl label that gives a label its present value.
func restoring(have labels, key string) string {
	if value, set := have[key]; set {
		return key + "=" + value
	}
	return key + "-"
}

const ourRevision = revisionLabel + "=" + istiotrust.Revision

// moveSteps moves a namespace. It restarts only the workloads that have Istio's proxy.
func (p *planner) moveSteps(n *Namespace) {
	var s script
	have := labelsOf(p.find(config.KindNamespace, "", n.Name))
	if n.relabel {
		p.pinGateways(&s, n.Name, cmp.Or(have[revisionLabel], "default"))
		s.labelled = append(s.labelled, p.find(config.KindNamespace, "", n.Name))
		s.add(p.command("kubectl", "label", "namespace", n.Name, injectionLabel+"-", ourRevision, "--overwrite"),
			p.command("kubectl", "label", "namespace", n.Name, restoring(have, injectionLabel), restoring(have, revisionLabel), "--overwrite"))
	}
	var restart, rolling, manual []string
	for _, w := range p.workloads[n.Name] {
		if w.relabel.key == "" && (n.relabel || have[revisionLabel] == istiotrust.Revision) && p.overridesNamespace(w) {
			w.relabel.key = revisionLabel // removed: with our revision, neither mesh would inject it while the namespace moves back
		}
		patches := w.relabel.key != "" && w.fields != nil
		if patches {
			p.relabel(&s, w)
		}
		switch {
		case w.istio == 0, w.kind == "Job" && w.relabel.key == "": // a Job ends by itself
		case w.provisionedFor() != "":
		case !w.rolls() && w.relabel.key != "" && !patches && w.relabel.value == "":
			manual = append(manual, w.ref()+" without the label "+w.relabel.key)
		case !w.rolls() && w.relabel.key != "" && !patches:
			manual = append(manual, w.ref()+" with the label "+w.relabel.key+"="+w.relabel.value)
		case !w.rolls():
			manual = append(manual, w.ref())
		case patches:
			rolling = append(rolling, w.ref())
		default:
			restart, rolling = append(restart, w.ref()), append(rolling, w.ref())
		}
	}
	if line := p.kubectl(n.Name, append([]string{"rollout", "restart"}, restart...)...); len(restart) > 0 {
		s.add(line, line)
	}
	if line := p.kubectl(n.Name, append([]string{"rollout", "status", patience}, rolling...)...); len(rolling) > 0 {
		s.add(line, line)
	}
	if len(s.do) > 0 {
		what := "the future pods"
		if pods := n.IstioPods - len(n.staying); pods > 0 {
			what = terminal.Count(pods, "pod")
		}
		sources := cmp.Or(inOwners("First change the labels in", s.labelled...), " Change the labels in your manifests too.")
		step := p.step(stepMove, "Move "+what+" in "+n.Name+"."+s.first+sources, s.do...)
		step.Namespace, step.Undo = n.Name, s.undo
	}
	if len(manual) > 0 {
		p.step(stepReplace, "Recreate the pods in "+n.Name+" that no rollout replaces: "+hint.Several(manual, 10)+".").Namespace = n.Name
	}
	if len(n.notServing) > 0 {
		p.step(stepWait, "Wait until these gateways serve their listeners; isthmus analyze names those that they cannot: "+
			hint.Several(slices.Compact(slices.Sorted(slices.Values(n.notServing))), 5)+".").Namespace = n.Name
	}
}

// overridesNamespace reports whether Istio injects a workload by its own revision label, whichever revision its namespace has.
func (p *planner) overridesNamespace(w *workload) bool {
	own := w.labels[revisionLabel]
	return own != "" && own != istiotrust.Revision && w.labels[sidecarLabel] != "false" && w.provisionedFor() == "" &&
		slices.ContainsFunc(p.revisions, func(r *revision) bool { return at(r.values, labelPrecedence) == "pod" })
}

// rolls reports whether a change of the template replaces all pods.
func (w *workload) rolls() bool {
	return w.fields != nil && at(w.fields, "spec.paused") != true && text(w.fields, "spec.updateStrategy.type") != "OnDelete" &&
		number(w.fields, "spec.updateStrategy.rollingUpdate.partition") == 0
}

// relabel changes a workload's template; an empty value removes the label. A release of Istio's chart gateway changes through
// Helm, whose next upgrade would otherwise conflict with the patch.
func (p *planner) relabel(s *script, w *workload) {
	before := w.labels[w.relabel.key]
	if by := ownerOf(w.fields); by.release != "" && by.chart == "gateway" && w.relabel.key == revisionLabel {
		upgrade := func(revision string) string {
			return p.helmUpgrade(by, "ISTIO_GATEWAY_CHART", "--set-string", "revision="+revision)
		}
		s.first = " First set ISTIO_GATEWAY_CHART to the chart of " + by.name + ". If that wraps Istio's, prefix the value's name."
		s.add(upgrade(w.relabel.value), upgrade(before))
		return
	}
	patch := func(value string) string {
		label := fields{w.relabel.key: nil}
		if value != "" {
			label[w.relabel.key] = value
		}
		template := with(nil, templatePaths[w.kind]+".metadata.labels", label)
		return p.kubectl(w.namespace, "patch", w.ref(), "-p", string(encoded(template)))
	}
	s.labelled = append(s.labelled, w.fields)
	s.add(patch(w.relabel.value), patch(before))
}

// pinGateways keeps a namespace's Gateway API Gateways from following its label. Istio 1.28 removes the listeners from all
// pods of a Gateway that leaves its revision.
func (p *planner) pinGateways(s *script, namespace, revision string) {
	for _, w := range p.workloads[namespace] {
		gateway := p.find(config.KindAPIGateway, namespace, w.provisionedFor())
		if _, pinned := labelsOf(gateway)[revisionLabel]; gateway != nil && w.istio > 0 && !pinned {
			ref := "gateway.gateway.networking.k8s.io/" + w.provisionedFor()
			s.labelled = append(s.labelled, gateway)
			s.add(p.kubectl(namespace, "label", ref, revisionLabel+"="+revision), "")
		}
	}
}
