package build

import (
	"fmt"
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// chosen is what one workload has of hosts whose rules choose it by its labels: routes, and where a policy selects it clusters, endpoints
// and what it shows to servers outside. It lies over what all others have. It also has the endpoints that depend on its node or identity.
type chosen struct {
	state   xds.State
	secrets xds.State
	// labelled and credentials are what it was made of, hosts what each host came to.
	labelled    immutable.Map[mesh.Host, built]
	credentials immutable.Map[mesh.CredentialName, mesh.Credential]
	hosts       map[mesh.Host]*forSome
}

// forSome is what callers have of a host that rules choose alike. It is made once for all of them: the pods of one Deployment share it.
type forSome struct {
	resources map[string][]resource
	names     map[string][]string
	shown     []string // credentials that rules name, there or not
}

// choice is what it depends on.
type choice struct{ view, zone, client, matches string }

// choose makes what a workload has alone of what it had.
func (p Plan) choose(w *mesh.Workload, view string, had Own) chosen {
	next := had.chosen
	next.labelled, next.credentials = p.labelled, p.seen.Credentials
	before := had.chosen.labelled
	rekeyed := !had.chosen.credentials.Same(p.seen.Credentials) && slices.ContainsFunc(slices.Collect(maps.Values(next.hosts)), func(s *forSome) bool { return len(s.shown) > 0 })
	if had.epoch != p.epoch || had.view != view || !sameWorkload(had.workload, w) || rekeyed {
		next.state, next.secrets, next.hosts, before = xds.State{}, xds.State{}, nil, immutable.Map[mesh.Host, built]{}
	}
	if before.Same(p.labelled) {
		return next
	}
	c := newChange()
	next.hosts = maps.Clone(next.hosts)
	if next.hosts == nil {
		next.hosts = map[mesh.Host]*forSome{}
	}
	for host := range immutable.Diff(before, p.labelled) {
		if was := next.hosts[host]; was != nil {
			delete(next.hosts, host)
			for t, names := range was.names {
				c.remove(t, names...)
			}
		}
		b := p.labelled.At(host)
		if b == nil {
			continue
		}
		if is := p.forSome(b, w, view); is != nil {
			next.hosts[host] = is
			for t, list := range is.resources {
				c.put(t, list...)
			}
		}
	}
	next.state, next.secrets = c.apply(next.state), p.secrets(w, next.hosts)
	return next
}

// Shows finds what the workloads of a namespace may show to servers outside: secrets of their own namespace, and of no other.
func Shows(s *world.Snapshot, namespace string) func(name string) *mesh.Credential {
	return func(name string) *mesh.Credential {
		return s.Credentials.At(mesh.CredentialName{Namespace: namespace, Name: name})
	}
}

// usesCredentials reports whether the rules in force for a proxy name credentials, and it may use them all.
func (p Plan) usesCredentials(w *mesh.Workload, rules rule.Effective) bool {
	return len(rules.Credentials()) > 0 && !slices.ContainsFunc(rules.Own(), func(policy *rule.Policy) bool {
		return policy.Selector == nil && len(policy.Credentials()) > 0 && !p.seen.UsesCredentials(w, policy)
	})
}

// secrets are those that the rules name which select a workload.
func (p Plan) secrets(w *mesh.Workload, hosts map[mesh.Host]*forSome) xds.State {
	var names []string
	for _, s := range hosts {
		names = append(names, s.shown...)
	}
	slices.Sort(names)
	var all []resource
	for _, name := range slices.Compact(names) {
		if c := ClientCredentialsOf(p.seen, w)(name); c != nil {
			all = append(all, translate.Shown(c)...)
		}
	}
	if len(all) == 0 {
		return xds.State{}
	}
	return xds.State{}.Apply(xds.SecretType, all, nil)
}

// forClient returns a lookup of hosts for one client.
func forClient(find translate.Lookup, w *mesh.Workload) translate.Lookup {
	return once(func(host mesh.Host) (*translate.Host, rule.Effective) {
		h, rules := find(host)
		return h.ForClient(w), rules
	})
}

// forSome is what a workload has alone of a host; nil where no rule chooses it by its labels, and its
// node and identity do not matter.
func (p Plan) forSome(b *built, w *mesh.Workload, view string) *forSome {
	h := *b.host.In(view).ForClient(w)
	if !h.Sees(view) {
		return nil
	}
	labels := mesh.TopologyOf(p.seen.Identity, p.seen.Injected(w))
	rules, find, of := h.ForWorkload(view, labels), forClient(finder(p.hosts, view, labels), w), choice{view: view}
	of.matches = rules.Chosen()
	for _, alias := range h.Aliases {
		if there := alias.ForWorkload(view, labels); there.Chosen() != "" {
			of.matches += fmt.Sprintf("%s: %s", alias.Name, there.Chosen())
		}
	}
	selected := rules.Selected() != ""
	if b.varies {
		of.client = h.ClientKey()
	}
	for _, target := range slices.Sorted(maps.Keys(h.Targets())) {
		to, there := find(target)
		if to != nil && there.Selected() != "" {
			of.matches, selected = of.matches+fmt.Sprintf("%s: %s", target, there.Selected()), true
		}
		if to != nil && b.varies && to.ClientKey() != "" {
			of.client += fmt.Sprintf("%s: %s", target, to.ClientKey())
		}
	}
	if of.matches == "" && of.client == "" {
		return nil
	}
	made, ownClusters := &forSome{resources: map[string][]resource{}}, selected || of.client != ""
	if ownClusters {
		of.zone = w.Zone
	}
	switch {
	case !p.usesCredentials(w, rules):
	case !w.Ingress && p.seen.OnKubernetes():
		h.AgentReadsSecrets = true
		of.matches += "agent "
	default:
		h.Credential = ClientCredentialsOf(p.seen, w)
		made.shown = rules.Credentials()
		for _, name := range made.shown {
			c := h.Credential(name)
			of.matches += fmt.Sprintf("%s: %t %t %t ", name, c != nil, c != nil && c.OnlyCAs, c != nil && len(c.CA) > 0)
		}
	}
	if known, ok := b.chosen.Load(of); ok {
		return known.(*forSome)
	}
	if ownClusters {
		made.resources = inZone(translate.DestinationsOf(&h, rules, find), w.Zone)
		made.resources[xds.ClusterType] = append(made.resources[xds.ClusterType], translate.RemotePods(&h, rules)[xds.ClusterType]...)
	}
	for _, port := range h.Ports {
		if !h.Listens(port, rules) || of.matches == "" {
			continue
		}
		if port.CarriesHTTP() {
			made.resources[xds.RouteType] = append(made.resources[xds.RouteType], translate.Routes(&h, port, rules, find))
		}
		if !port.CarriesTCP() && !h.RoutesOnly {
			continue
		}
		for _, at := range append(p.addressesWon(&h, port.Number, view), h.AtEachAddress()...) {
			made.resources[xds.ListenerType] = append(made.resources[xds.ListenerType], translate.Listener(at, port, rules, find))
		}
	}
	made.names = namesByType(made.resources)
	known, _ := b.chosen.LoadOrStore(of, made)
	return known.(*forSome)
}
