package rule

import (
	"fmt"
	"slices"
	"strings"
)

// This file is the hostOwners table of MeshSettings, which reserves host names for namespaces.

// HostOwners maps host suffixes to namespaces. The row example.com covers that name and all below it, *.example.com only those
// below it, and * every name. The methods know no root namespaces, which callers exempt.
type HostOwners map[string][]string

// CanonicalHost returns the form in which a table has a name. A service's two names share the rows below cluster.local.
func CanonicalHost(host string) string {
	if strings.HasSuffix("."+host, ".clusterset.local") {
		return strings.TrimSuffix(host, "clusterset.local") + "cluster.local"
	}
	return host
}

// Row returns the most specific row that covers all of a host, which may be a wildcard, or "".
func (t HostOwners) Row(host string) string {
	if len(t) == 0 {
		return ""
	}
	host = CanonicalHost(host)
	for more := true; more; {
		if _, ok := t[host]; ok {
			return host
		}
		_, host, more = strings.Cut(host, ".")
		if _, ok := t["*."+host]; ok {
			return "*." + host
		}
	}
	if _, ok := t["*"]; ok {
		return "*"
	}
	return ""
}

// Lists reports whether a host's row names a namespace.
func (t HostOwners) Lists(namespace, host string) bool {
	return slices.Contains(t[t.Row(host)], namespace)
}

// Denies returns the host's row if that does not name the namespace, or else "".
func (t HostOwners) Denies(namespace, host string) string {
	if t.Lists(namespace, host) {
		return ""
	}
	return t.Row(host)
}

// DeniesAny is Denies for a claim from which single names cannot be removed. A wildcard without a row then needs all rows within it.
func (t HostOwners) DeniesAny(namespace, host string) string {
	if t.Row(host) == "" {
		for _, row := range t.Within(host) {
			if !slices.Contains(t[row], namespace) {
				return row
			}
		}
	}
	return t.Denies(namespace, host)
}

// Within returns the rows that a wildcard covers, sorted. There are none for other hosts.
func (t HostOwners) Within(host string) (rows []string) {
	if suffix, wild := strings.CutPrefix(host, "*"); wild {
		for row := range t {
			if strings.HasSuffix(row, suffix) {
				rows = append(rows, row)
			}
		}
	}
	slices.Sort(rows)
	return rows
}

// Reason describes a row that denies a claim.
func (t HostOwners) Reason(row string) string {
	owners := "the root namespaces"
	if len(t[row]) > 0 {
		owners = "namespace " + strings.Join(t[row], ", ")
	}
	return fmt.Sprintf("hostOwners in MeshSettings reserves %s for %s", row, owners)
}

// OwnedGateway is the table as it applies at one gateway proxy.
type OwnedGateway struct {
	Table HostOwners
	// Exempt are the root namespaces and the proxy's own.
	Exempt []string
}

// For returns the rows that bind a namespace's objects.
func (g OwnedGateway) For(namespace string) HostOwners {
	if slices.Contains(g.Exempt, namespace) {
		return nil
	}
	return g.Table
}
