package config

import (
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// resolve gives the full name of a host as written in an object of a namespace. By Istio's rule a name without a dot
// is short for a service of that namespace; anything else is meant as it is.
func (m *maker) resolve(host string, steps ...any) (mesh.Host, bool) {
	if mesh.IsLabel(host) {
		return mesh.ServiceName{Namespace: m.item.Namespace, Name: host}.LocalHost(), true
	}
	if _, _, ok := mesh.ParseHost(mesh.Host(host)); ok {
		return mesh.Host(host), true
	}
	if host == "" {
		m.invalid(steps, "the host is missing")
		return "", false
	}
	if rest, pattern := strings.CutPrefix(host, "*."); pattern && isHostName(rest) && !ofMesh(rest) {
		return mesh.Host(host), true // of a ServiceEntry, which has the same
	}
	if strings.Contains(host, "*") {
		m.unsupported(steps, "a wildcard over mesh services (%q) is not supported yet", host)("list each host; a wildcard such as *.example.com can refer only to a ServiceEntry with that host")
		return "", false
	}
	if isHostName(host) && !ofMesh(host) {
		return mesh.Host(host), true // of a ServiceEntry
	}
	m.invalid(steps, "host %q is not a valid service name", host)(
		"use <service>, <service>.<namespace>.%s or <service>.<namespace>.%s", mesh.ClusterLocalDomain, mesh.ClusterSetDomain)
	return "", false
}
