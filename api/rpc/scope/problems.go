package scope

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
)

// keepProblem keeps unreachable clusters, and what concerns the viewer's gateways, services or calls to external hosts.
func keepProblem(v view, p *adminpb.Problem) bool {
	id, _, _ := strings.Cut(p.GetId(), "#")
	kind, subject, _ := strings.Cut(id, "/")
	ownClient := false
	for i, client := range p.GetClients() {
		if namespace, _, named := strings.Cut(client, "/"); named && !v.Allows(namespace) {
			p.Clients[i] = Hidden
			if _, cluster, _ := strings.CutLast(client, " in "); kind == "denials" && v.AllowsObject(subject) { // the server knows these
				p.Clients[i] = namespace + "/" + Hidden + " in " + cluster
			}
		} else {
			ownClient = ownClient || named
		}
	}
	p.Clients = slices.Compact(p.GetClients())
	all := len(p.GetServices())
	p.Services = slices.DeleteFunc(p.GetServices(), func(s string) bool {
		return !v.AllowsObject(s) && (!ownClient || strings.Contains(s, "/"))
	})
	switch {
	case kind == "check":
		return false
	case kind == "cluster":
		if len(p.GetServices()) < all {
			p.Requests, p.Errors = 0, 0
		}
		return true
	case v.AllowsObject(subject):
		return true
	case len(p.GetServices()) == 0:
		return false
	case p.GetServices()[0] == subject: // an external host, whose counts include other namespaces' clients
		p.Summary = "calls to " + subject + " fail"
		p.Cause, _, _ = strings.Cut(p.GetCause(), ":") // a list follows, such as the blocked addresses of all clients
	default:
		p.Id, p.Summary = kind+"/"+p.GetServices()[0], "calls to "+p.GetServices()[0]+" fail"
		p.Cause, p.Next = "a dependency that you may not see is failing", ""
	}
	p.Requests, p.Errors = 0, 0
	return true
}
