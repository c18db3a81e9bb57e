package federation

import (
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/mesh"
)

// exportView is Config.View, with what the federation document says about this cluster's gateway.
func (c *Core) exportView() (catalog.View, bool) {
	view, ready := c.config.View()
	if trust := c.membership.Trust(); trust != nil { // view.Trust omits gateway names that do not resolve here
		self, member := trust.Member(trust.Self)
		view.NoGateway = member && len(self.Gateways) == 0 && len(trust.Members) > 1
	}
	return view, ready
}

// exportFindings returns the findings about this cluster's exports. While no member can connect to its gateway, every
// exported service has one. The services stay in the catalogue, so that traffic returns with the gateway.
func (c *Core) exportFindings(self mesh.ClusterName) []mesh.Finding {
	exports := c.exporter.exports()
	if !c.relay.OneWay(time.Now()).Isolated {
		return exports.Findings()
	}
	findings := slices.Clone(exports.Findings())
	for _, service := range exports.Services() {
		findings = append(findings, mesh.Finding{
			Code: mesh.CodeExportNoInbound, Level: mesh.LevelError, Object: "Service " + service.Name.String(),
			Message: fmt.Sprintf("no member can connect to the east-west gateway of cluster %q, so none can call the service", self),
			Fix:     "open the firewall for the gateway, or correct its address with isthmus cluster set-gateway HOST:PORT or --via HUB",
		})
	}
	return findings
}
