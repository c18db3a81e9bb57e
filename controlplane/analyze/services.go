package analyze

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// reserved are the ports that a sidecar listens on in every pod: nothing gets to an application behind them.
var reserved = []uint32{15000, 15001, 15006, 15020, 15021, 15053, 15090}

func (a *analysis) service(s *mesh.Service) {
	for i, p := range s.Ports {
		if slices.Contains(reserved, p.TargetPort) {
			a.warn(mesh.CodeReservedPort, rule.Origin{Path: fmt.Sprintf("spec.ports[%d].targetPort", i)}, "make the application listen on another port",
				"port %d is reserved for the sidecar, so no traffic reaches an application on it", p.TargetPort)
		}
	}
	a.leadsToGateway(s)
}

// export finds what shows only beside the service, the grants of the cluster, and the exports of others.
func (a *analysis) export(name mesh.ServiceName) {
	at := rule.Origin{Path: "metadata.name"}
	if s := a.snapshot.Services.At(name); s == nil {
		a.warn(mesh.CodeExportNoService, at, "create the Service, or delete the ServiceExport", "Service %s does not exist, so nothing is exported", name)
	} else if s.Headless {
		a.warn(mesh.CodeExportNoService, at, "export a Service with the same selector that has a cluster IP", "Service %s is headless, and exporting headless Services is not supported yet", name)
	}
	t := a.snapshot.Trust
	if t == nil {
		return
	}
	if self, ok := t.Member(t.Self); !ok || !self.Grants(name.Namespace) {
		a.warn(mesh.CodeNotGranted, rule.Origin{Path: "metadata.namespace"}, fmt.Sprintf("run on the authority cluster: isthmus cluster grant %s %s; or export from a granted namespace", t.Self, name.Namespace),
			"cluster %s is not granted namespace %q, so the service is not exported", t.Self, name.Namespace)
	}
	merged := a.snapshot.Imports.At(name)
	if merged == nil {
		return
	}
	for _, c := range merged.Conflicts {
		if c.Cluster == t.Self || merged.Owner == t.Self {
			a.warn(mesh.CodePortConflict, at, fmt.Sprintf("give port %d the same protocol in both clusters, or use different port numbers", c.Port),
				"port %d of %s is %s in cluster %q but %s in cluster %q, which takes precedence: %q gets no traffic on that port",
				c.Port, name, c.Protocol, c.Cluster, c.OwnerProtocol, merged.Owner, c.Cluster)
		}
	}
}
