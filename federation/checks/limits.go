package checks

import (
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh/limits"
)

// Limits returns the readings of the federation document, this cluster's intermediate CA and its catalogue.
func (c *Checker) Limits() []limits.Reading {
	d, issuer := c.Membership.Roster().Current(), c.Membership.Issuer()
	if d == nil || issuer == nil {
		return nil
	}
	intermediate := limits.IntermediateCA.Chain("", issuer.Certificate)
	intermediate.WarnAt = intermediate.End.Add(-limits.IntermediateCA.Margin) // as in the alert, whatever the lifetime
	return append(documentLimits(d), intermediate, limits.Exports.Count("", len(c.Exports().Services())))
}

func documentLimits(d *document.Sealed) []limits.Reading {
	readings := []limits.Reading{
		limits.Members.Count("", len(d.Members)), limits.ReservedNames.Count("", len(d.Burnt)), limits.Links.Count("", len(d.Links)),
		limits.DocumentSize.Count("", len(d.Wire().GetPayload())),
	}
	for _, l := range d.Links {
		if len(l.Bundle.Roots) > 0 {
			readings = append(readings, limits.LinkRoot.Bundle(string(l.Name), l.Bundle.Roots...))
		}
	}
	signer := d.Order().Signer()
	root, ok := d.Root(signer[:])
	if !ok {
		return readings
	}
	if d.CrossRequired && len(root.Cross()) > 0 {
		chain := limits.CorporateChain.Chain("", root.Cross()...)
		chain.WarnAt = root.Cross().WarnAt(root.CrossSource != "")
		readings = append(readings, chain)
	}
	return append(readings, limits.RootCA.Chain("", root.Certificate))
}
