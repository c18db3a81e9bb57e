package migrate

import (
	"slices"
	"strings"
)

// each collects the steps that a function adds to each cluster.
func (g *group) each(plan func(*member)) {
	for _, m := range g.members {
		before := len(m.Steps)
		plan(m)
		g.Steps = append(g.Steps, m.Steps[before:]...)
	}
}

// planSteps prepares all clusters before a pod moves, and removes nothing before all pods have. It returns what to do without a step.
func (g *group) planSteps() (otherwise string) {
	if slices.ContainsFunc(g.members, func(m *member) bool { return len(m.Blockers) > len(m.awaited) }) {
		return resolveFirst
	}
	g.each((*member).installStep)
	g.each((*member).joinStep)
	g.each((*member).settingsStep)
	g.each((*member).certifyStep)
	g.each((*member).aliasSteps)
	g.each((*member).exportSteps)
	g.each((*member).verifyStep)
	if slices.ContainsFunc(g.members, (*member).endsBeforeMoves) {
		return resolveFirst
	}
	blocked := false
	g.each(func(m *member) { blocked = m.namespaceSteps() || blocked })
	if blocked {
		return resolveRest
	}
	if len(g.Steps) == 0 {
		g.each((*member).waitStep)
	}
	// The pods that outlast istiod still call other clusters through Istio's links.
	linksOutlast := slices.ContainsFunc(g.members, func(m *member) bool { return m.staying > 0 })
	if !linksOutlast {
		g.each((*member).unlinkStep)
	}
	g.each(func(m *member) { m.replaceIstiod(len(g.Steps) == 0) })
	if linksOutlast {
		g.each((*member).unlinkStep)
	}
	g.each(func(m *member) {
		if m.meshHasIstio || m.TrustsIstio() {
			m.step(stepDistrust, "Stop trusting Istio's CA.", m.applyCommand())
		}
	})
	g.each((*member).uncertifyStep)
	if slices.ContainsFunc(g.members, func(m *member) bool { return len(m.Blockers) > 0 }) {
		return resolveRest
	}
	return "None: the clusters have no Istio."
}

// installStep also creates the federation, because install rejects a name that conflicts with Istio's trust domain.
func (m *member) installStep() {
	if m.in.Installed {
		return
	}
	purpose := "Install Isthmus beside Istio. First export ISTHMUS_REGISTRY and ISTHMUS_TAG."
	commands := m.withValues(m.HelmValues, "values-"+m.name, "install")
	if m == m.group.authority {
		purpose += " Set FEDERATION to a DNS name for the mesh."
		commands[1] += " --cluster " + quoted(m.name) + " --federation " + federationVariable
	}
	m.step(stepInstall, purpose, commands...).Undo = []string{m.command("isthmus", "uninstall", "--yes")}
}

func (m *member) joinStep() {
	switch {
	case m.in.TrustDomain != "", m == m.group.authority && !m.in.Installed:
	case m == m.group.authority:
		m.step(stepJoin, "Create the federation. First set FEDERATION to a DNS name for it.",
			m.command("isthmus", "cluster", "init", m.name, patience)+" --federation "+federationVariable)
	default:
		token := []string{"cluster", "token", "create", m.name}
		if len(m.exported) > 0 {
			token = append(token, "--namespaces", strings.Join(m.exported, ","))
		}
		m.step(stepJoin, "Join the federation.", m.atAuthority(token...)+" | "+m.command("isthmus", "cluster", "join", "--token", "-")).
			Undo = []string{m.command("isthmus", "cluster", "leave", "--yes")}
	}
}

func (m *member) exportSteps() {
	commands := m.exports.do
	if namespaces := m.ungranted(); len(namespaces) > 0 {
		commands = slices.Insert(commands, 0, m.atAuthority(append([]string{"cluster", "grant", m.name}, namespaces...)...))
	}
	if len(commands) > 0 {
		m.step(stepExport, "Export what Istio serves across clusters, and make those names global. Add the annotations to your manifests too.",
			commands...).Undo = m.exports.undo
	}
}

// unlinkStep deletes the Gateways last, because the next plan finds the rest by them.
func (m *member) unlinkStep() {
	var commands []string
	var deleted []fields
	for _, o := range slices.Concat(m.secrets, m.eastWestServices, m.eastWest, m.crossings) {
		switch {
		case o.kind == "Pod" && controllerOf(o).kind != "Pod":
			continue
		case slices.Contains(m.crossings, o):
			commands = append(commands, m.kubectl(o.namespace, "delete", "gateway.networking.istio.io/"+o.name, "--ignore-not-found"))
		default:
			commands = append(commands, m.kubectl(o.namespace, "delete", "--cascade=foreground", o.ref(), "--ignore-not-found"))
		}
		deleted = append(deleted, o.fields)
	}
	if len(commands) > 0 {
		m.step(stepUnlink, "Delete Istio's remote Secrets and east-west gateway, once no cluster has a pod left to move."+
			inOwners("Also remove them from", deleted...), commands...)
	}
}

// uncertifyStep removes only a certificate under a root that Istio's tooling has named. Any other may be the company's.
func (m *member) uncertifyStep() {
	chain := m.activeRoot().GetChain()
	if m != m.group.authority || len(chain) == 0 {
		return
	}
	top := chain[len(chain)-1].GetSubject()
	if slices.Contains(commaList(top), "O=Istio") && m.input.Trust.GetIssuer() == "" &&
		len(m.input.Trust.GetClusters()) <= len(m.group.members) {
		m.step(stepUncertify, "Remove the certificate that Istio's root CA issued.", m.command("isthmus", "trust", "root", "remove", "--yes"))
		return
	}
	m.Unchecked = append(m.Unchecked, "whether anything but Istio needs the root CA's certificate under "+top+
		"; if not, run isthmus trust root remove after the move")
}
