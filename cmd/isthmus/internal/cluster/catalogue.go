package cluster

import (
	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/internal/output"
)

// catalogueDoc is what a cluster exports, as the one that was asked has it.
type catalogueDoc struct {
	Services        uint32  `json:"services"`
	HeardSecondsAgo float64 `json:"heardSecondsAgo"` // it said last that it is still so
	Findings        uint32  `json:"findings"`        // services that are left out
	Error           *string `json:"error"`           // why nothing more comes
}

func docOfCatalogue(c *admin.Catalogue) *catalogueDoc {
	if c == nil {
		return nil
	}
	return &catalogueDoc{c.GetServices(), c.GetHeardSecondsAgo(), c.GetFindings(), output.Optional(c.GetError())}
}

func (d *catalogueDoc) cell() output.Cell {
	if d == nil {
		return output.Cell{}
	}
	return bad(d.Findings, "%d", d.Services)
}
