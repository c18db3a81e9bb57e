package inspection

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Verdicts. A conditional one depends on the request, the port, the instance or the client's address.
const (
	allowed     = "allowed"
	denied      = "denied"
	conditional = "conditional"
)

// Kinds of clients.
const (
	kindWorkload  = "workload"
	kindGateway   = "gateway"
	kindEdge      = "edge"
	kindLinked    = "linked"
	kindPlaintext = "plaintext"
	kindOther     = "other"
)

const (
	// maxIdle limits the identities without traffic that are evaluated, because each evaluation decodes a listener.
	maxIdle = 60
	// unlisted is the namespace and service account that stand for the identities which no policy names.
	unlisted = "isthmus-unlisted"
)

// addIdle adds identities that sent no request: a plaintext client, one for each cluster, and those that policies name.
func (r *report) addIdle() {
	if len(r.targets) == 0 {
		return
	}
	trust := r.mesh.Snapshot.Identity
	r.client(identity{})
	var named []string
	for _, m := range trust.Members {
		r.client(identity{other: m.Name})
	}
	for _, t := range r.targets {
		for _, id := range namedIdentities(t.guard) {
			for _, m := range trust.Members {
				domain := string(mesh.TrustDomainOf(m.Name, trust.Federation))
				if id.Domain == domain || id.Domain == string(trust.Federation) || id.Domain == "" && m.Name == r.self {
					named = append(named, domain+id.Path)
				}
			}
		}
	}
	var local []string
	for _, w := range r.mesh.Snapshot.Workloads.All() {
		if !w.Bare && !w.Edge {
			local = append(local, principalOf(mesh.WorkloadID(mesh.TrustDomainOf(r.self, trust.Federation), w.Name.Namespace, w.ServiceAccount)))
		}
	}
	added := 0
	for _, principal := range slices.Concat(union(named), union(local)) {
		if id := (identity{principal: principal}); r.clients[id] == nil {
			if added++; added > maxIdle {
				r.note(noteIdleLimit)
				return
			}
			r.client(id)
		}
	}
}

// namedIdentities returns the identities that a workload's policies spell out without a wildcard.
func namedIdentities(g rule.Guard) (out []rule.Identity) {
	for _, policy := range g.Said {
		for _, calls := range policy.Rules {
			for _, peer := range cmp.Or(calls.HTTP, calls.TCP, &rule.Meant{}).Peers {
				for _, callers := range peer.Callers {
					out = append(out, callers.Any...)
				}
			}
		}
	}
	return slices.DeleteFunc(out, func(id rule.Identity) bool { return id.Path == "" || strings.Contains(id.Path, "*") })
}

// judge returns the clients with their verdicts and suggested ports, in a stable order. It stops when ctx ends.
func (r *report) judge(ctx context.Context) (out []*adminrpc.AccessClient) {
	byName := func(a, b identity) int {
		return cmp.Or(cmp.Compare(a.other, b.other), cmp.Compare(a.principal, b.principal))
	}
	for _, id := range slices.SortedFunc(maps.Keys(r.clients), byName) {
		seen := r.clients[id]
		c, check := r.describe(id)
		c.Served, c.Denied, c.ServedIn = float64(seen.served), float64(seen.denied), seen.servedIn
		ports := slices.Clone(seen.ports)
		for i, t := range r.targets {
			if ctx.Err() != nil {
				return nil
			}
			ruling := r.evaluate(t, c.GetKind(), check)
			if i > 0 && c.GetVerdict() != ruling.verdict {
				ruling.verdict = conditional
			}
			if c.Verdict = ruling.verdict; c.DecidedBy == nil && ruling.policy != nil {
				c.DecidedBy = policyLink(r.analyzer, ruling.policy)
			}
			if !ruling.suggest {
				ports = slices.DeleteFunc(ports, func(p uint32) bool { return p == t.port })
			}
		}
		if r.nameable(c) && len(r.targets) > 0 {
			c.SuggestedPorts = ports
		}
		out = append(out, c)
	}
	return out
}

// literal matches a principal that has only the characters of a SPIFFE ID, and so no wildcard.
var literal = regexp.MustCompile(`^[-a-z0-9.]+(/[-\w.]+)+$`)

// nameable reports whether a policy can name exactly this client. Some trust domains have a wider meaning in a policy.
func (r *report) nameable(c *adminrpc.AccessClient) bool {
	domain, _, _ := strings.Cut(c.GetPrincipal(), "/")
	return literal.MatchString(c.GetPrincipal()) && domain != "cluster.local" && domain != string(r.mesh.Snapshot.Identity.Federation)
}

// describe classifies an identity, and returns the check that stands for it.
func (r *report) describe(id identity) (*adminrpc.AccessClient, explain.Check) {
	if id.other != "" {
		check := explain.Check{Cluster: id.other, Namespace: unlisted, Account: unlisted}
		return &adminrpc.AccessClient{Kind: kindOther, Cluster: string(id.other)}, check
	} else if id.principal == "" {
		return &adminrpc.AccessClient{Kind: kindPlaintext}, explain.Check{}
	}
	c := &adminrpc.AccessClient{Kind: kindLinked, Principal: id.principal}
	parsed, _ := mesh.ParseSPIFFEID("spiffe://" + id.principal)
	cluster, member := parsed.Cluster(r.mesh.Snapshot.Identity.Federation)
	namespace, account, workload := parsed.Workload()
	if !member || !workload {
		return c, explain.Check{}
	}
	c.Kind, c.Cluster, c.Namespace = kindWorkload, string(cluster), namespace
	if namespace == mesh.SystemNamespace {
		c.Kind = kindGateway // only gateways and edge proxies run there
		if account == mesh.EdgeAccount {
			c.Kind = kindEdge
		}
	}
	for name, w := range r.mesh.Snapshot.Gateways.All() {
		if cluster == r.self && name.Namespace == namespace && w.ServiceAccount == account {
			c.Kind = kindGateway
		}
	}
	return c, explain.Check{Cluster: cluster, Namespace: namespace, Account: account}
}

// ruling is what one port of one instance decides about a client.
type ruling struct {
	verdict string
	policy  *rule.Access // that decides; nil if none does
	// suggest is set if a rule for the client would allow nothing that is denied now. ALLOW policies add up, so such a rule
	// would lift the conditions of an existing ALLOW policy. It has no effect on a DENY policy.
	suggest bool
}

// evaluate has package explain judge all of a client's requests.
func (r *report) evaluate(t target, kind string, check explain.Check) ruling {
	unknown := ruling{verdict: conditional, suggest: len(t.guard.Of(rule.Admit)) == 0}
	if kind == kindLinked { // explain knows only the identities of members
		return unknown
	}
	check.To, check.Port, check.AnyRequest = t.workload.Name.String(), t.port, true
	result, err := explain.MayCall(r.mesh, check)
	if err != nil {
		return unknown
	}
	out := ruling{verdict: allowed, suggest: !slices.ContainsFunc(result.Conditions, func(c explain.Condition) bool { return !c.Denies })}
	for _, policy := range t.guard.Said {
		if policy.Object.String() == result.Origin.Object {
			out.policy = policy
		}
	}
	switch {
	case !result.Allowed:
		out.verdict, out.suggest = denied, false
	case len(result.Conditions) > 0, slices.ContainsFunc(t.guard.Said, func(a *rule.Access) bool { return a.Extension.Guards(false) }):
		out.verdict = conditional
	}
	return out
}
