package translate

import (
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// mayUse reports whether hostOwners lets an object use a host at the gateway, and records a refusal. whole is set where
// [assembly.reserveHosts] cannot remove the owned names from a wildcard.
func (a *assembly) mayUse(at rule.Origin, host mesh.Host, whole bool) bool {
	table := a.rights.For(at.Object.Namespace)
	denies := table.Denies
	if whole {
		denies = table.DeniesAny
	}
	row := denies(at.Object.Namespace, string(host))
	if row != "" {
		a.refused = append(a.refused, Refused{At: at, Why: table.Reason(row), Host: host, Reserved: true})
	}
	return row == ""
}

// reservePorts lets exempt namespaces decide the protocols of ports first, and then the owners of hosts. Otherwise any older
// Gateway could get an owner's traffic by declaring the port as TCP.
func (a *assembly) reservePorts(fronts []*rule.Front) {
	for _, exempt := range []bool{true, false} {
		for _, front := range fronts {
			for i := range front.Listen.Servers {
				s := &front.Listen.Servers[i]
				namespace := s.Object.Namespace // a ListenerSet does not have the rights of its Gateway's namespace
				table := a.rights.For(namespace)
				listed := func(host string) bool { return table.Lists(namespace, host) }
				owns := func(p rule.Pattern) bool {
					return listed(string(p.Host)) || slices.ContainsFunc(table.Within(string(p.Host)), listed)
				}
				if exempt && table == nil || !exempt && slices.ContainsFunc(s.Hosts, owns) {
					a.owners.ClaimPort(s)
				}
			}
		}
	}
}

// reserveHosts gives the names of each row a site without other namespaces' routes and redirects, where a wildcard would lead to those.
func (a *assembly) reserveHosts() {
	var hosts []mesh.Host
	for _, row := range a.rights.Table.Within("*") {
		if hosts = append(hosts, mesh.Host(row)); !strings.HasPrefix(row, "*") {
			hosts = append(hosts, mesh.Host("*."+row))
		}
	}
	slices.SortStableFunc(hosts, func(x, y mesh.Host) int { return cmp.Compare(specificity(x), specificity(y)) })
	for _, host := range hosts { // routes for * also match a name with a trailing dot
		if host != "*" {
			hosts = append(hosts, host+".")
		}
	}
	for _, w := range a.ways {
		if w.Whole || !slices.ContainsFunc(w.Sites, func(s Site) bool { return rule.IsWildcard(s.Host) }) {
			continue
		}
		for _, host := range hosts {
			if _, has := a.sites[siteOf{w, host}]; !has {
				a.reserveHost(w, host)
			}
		}
	}
}

func (a *assembly) reserveHost(w *Way, host mesh.Host) {
	name := strings.TrimSuffix(string(host), ".")
	allowed := func(namespace string) bool { return a.rights.For(namespace).Denies(namespace, name) == "" }
	var nearest *Site
	var own Site
	for i := 1; i <= len(host); i++ {
		at, has := a.sites[siteOf{w, "*" + host[i:]}]
		if !has {
			continue
		}
		if nearest = cmp.Or(nearest, &w.Sites[at]); slices.ContainsFunc(w.Sites[at].namespaces, allowed) {
			own = w.Sites[at]
			break
		}
	}
	if nearest == nil {
		return
	}
	own.Routes = slices.DeleteFunc(slices.Clone(own.Routes), func(b Bound) bool { return !allowed(b.Rules.Object.Namespace) })
	own.Redirect = slices.ContainsFunc(own.redirectedFor, allowed)
	if !own.Same(nearest) {
		own.Host, own.origin, own.namespaces = host, cmp.Or(own.origin, own.Host), nil
		*a.site(w, host) = own
	}
}
