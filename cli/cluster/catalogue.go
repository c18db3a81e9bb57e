package cluster

import (
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/terminal"
)

// catalogueDoc is what a cluster exports, as the one that was asked has it.
type catalogueDoc struct {
	Services        uint32  `json:"services"`
	HeardSecondsAgo float64 `json:"heardSecondsAgo"` // it said last that it is still so
	Findings        uint32  `json:"findings"`        // services that are left out
	Error           *string `json:"error"`           // why nothing more comes
}

func docOfCatalogue(c *adminpb.Catalogue) *catalogueDoc {
	if c == nil {
		return nil
	}
	return &catalogueDoc{c.GetServices(), c.GetHeardSecondsAgo(), c.GetFindings(), terminal.Optional(c.GetError())}
}

func (d *catalogueDoc) cell() terminal.Cell {
	if d == nil {
		return terminal.Cell{}
	}
	return bad(d.Findings, "%d", d.Services)
}
