package oracle

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// Admits reports whether a call of the flow may reach a pod's application with the given path.
func Admits(s scenario.State, f scenario.Flow, p scenario.Pod, path string) bool {
	c, _ := callerOf(s, f)
	m := model{s, f, c}
	return (p.Cluster == c.cluster || m.exported(p)) && m.admits(p, path)
}

// exported reports whether a pod's cluster offers it to the caller's.
func (m model) exported(p scenario.Pod) bool {
	r, _ := m.Stored(p.Cluster, scenario.Rule{Kind: scenario.ServiceExport, Namespace: p.Namespace, Service: p.Service})
	apart := p.Cluster != m.caller.cluster && (m.Evicted[p.Cluster] || m.Evicted[m.caller.cluster])
	return !apart && !r.Withdrawn && (len(r.To) == 0 || slices.Contains(r.To, m.caller.cluster))
}

// policies returns the rules of a kind that select a pod.
func (m model) policies(kind scenario.Kind, p scenario.Pod) []scenario.Rule {
	return scenario.Filter(m.Rules, func(r scenario.Rule) bool {
		return r.Kind == kind && r.Cluster == p.Cluster && r.Namespace == p.Namespace && (r.Service == "" || r.Service == p.Service)
	})
}

// admits applies the policies of a pod's sidecar (tasks/authorization.md, reference/protocols.md).
func (m model) admits(p scenario.Pod, path string) bool {
	verifies := len(m.policies(scenario.RequestAuthentication, p)) > 0
	guarded := verifies || len(m.policies(scenario.RateLimit, p)) > 0
	switch {
	case m.flow.From == scenario.Plaintext && m.strict(p),
		verifies && m.flow.Token == scenario.ForgedToken,
		guarded && !m.flow.Kind.HTTP() && slices.Contains(m.Service(p.Service).Undeclared, m.flow.Port):
		return false
	}
	allowing, allowed := false, false
	for _, r := range m.policies(scenario.AuthorizationPolicy, p) {
		switch a := r.Access; {
		case a.DryRun || a.Action == "AUDIT":
		case a.Action == "ALLOW":
			allowing, allowed = true, allowed || m.selects(a, p, path, verifies)
		case m.selects(a, p, path, verifies):
			return false
		}
	}
	return allowed || !allowing
}

// strict reports whether a pod requires mTLS on the flow's port. That is the default outside Kubernetes.
func (m model) strict(p scenario.Pod) bool {
	mode := "STRICT"
	for _, scope := range []string{"", p.Service} {
		for _, r := range m.policies(scenario.PeerAuthentication, p) {
			if r.Service == scope && (r.Port == 0 || r.Port == m.flow.Port) {
				mode = r.Mode
			}
		}
	}
	return mode == "STRICT"
}

// selects reports whether the rule of an AuthorizationPolicy matches a call.
func (m model) selects(a scenario.Access, p scenario.Pod, path string, verifies bool) bool {
	allow := a.Action == "ALLOW"
	if a.Port != 0 && a.Port != m.flow.Port {
		return false
	}
	if (a.Principal != "" || a.Namespace != "") && m.isCaller(a, p, allow != a.Not) == a.Not {
		return false
	}
	if !m.flow.Kind.HTTP() { // HTTP conditions never allow a connection, and do not narrow a denial
		return !allow || !a.Token && a.Match == scenario.Always
	}
	return matches(a.Match, m.flow, path) && (!a.Token || verifies && m.flow.Token == scenario.ValidToken)
}

// isCaller reports whether a policy's source names the caller. A source without a trust domain means the pod's own
// cluster where it allows, and every cluster where it denies.
func (m model) isCaller(a scenario.Access, p scenario.Pod, allowing bool) bool {
	c := m.caller
	domain, identity, _ := strings.Cut(a.Principal, "/")
	switch {
	case identity != "ns/"+c.namespace+"/sa/"+c.account && (a.Namespace == "" || a.Namespace != c.namespace):
		return false
	case domain == "" || domain == "cluster.local":
		return !allowing || c.cluster == p.Cluster
	}
	return domain == scenario.Federation || domain == c.cluster+"."+scenario.Federation
}

// rateLimited reports whether a pod denies the flow's requests, but for the first.
func (m model) rateLimited(p scenario.Pod) bool {
	return m.flow.Marked && slices.ContainsFunc(m.policies(scenario.RateLimit, p), func(r scenario.Rule) bool { return r.Tight })
}

// admission returns what the policies of some pods make of the calls. A denial is final, wherever the request went.
func (m model) admission(pods []scenario.Pod, path string) Verdict {
	switch len(scenario.Filter(pods, func(p scenario.Pod) bool { return m.admits(p, path) && !m.rateLimited(p) })) {
	case 0:
		return Refused
	case len(pods):
		return Served
	}
	return Open
}
