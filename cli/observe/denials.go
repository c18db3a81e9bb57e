package observe

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/terminal"
)

// deniedDoc has the calls that the mesh itself denied. The counts are null where the other counts are unknown.
type deniedDoc struct {
	Denied      *uint64     `json:"denied"` // by a security policy or by the export
	RateLimited *uint64     `json:"rateLimited"`
	MTLSFailed  *uint64     `json:"mtlsFailed"`
	Denials     []denialDoc `json:"denials,omitempty"` // the most frequent causes
	// WouldDeny and DryRun are the same for dry-run policies.
	WouldDeny uint64      `json:"wouldDeny,omitempty"`
	DryRun    []denialDoc `json:"dryRunDenials,omitempty"`
}

type denialDoc struct {
	Source sourceDoc `json:"source"`
	Reason string    `json:"reason"`
	Policy *string   `json:"policy"`
	Count  uint64    `json:"count"`
}

func docOfDenials(d *adminpb.Denials) deniedDoc {
	cause := func(c *adminpb.Denial) denialDoc {
		return denialDoc{docOfSource(c.GetSource()), c.GetReason(), terminal.Optional(c.GetPolicy()), c.GetNumber()}
	}
	return deniedDoc{
		new(d.GetDenied()), new(d.GetRateLimited()), new(d.GetMtlsFailed()), terminal.Map(d.GetCauses(), cause),
		d.GetWouldDeny(), terminal.Map(d.GetDryRun(), cause),
	}
}

func docOfSource(p *adminpb.Party) sourceDoc {
	return sourceDoc{
		terminal.Optional(p.GetCluster()), terminal.Optional(p.GetNamespace()),
		terminal.Optional(p.GetWorkload()), terminal.Optional(p.GetPrincipal()),
	}
}

func (d deniedDoc) total() uint64 {
	return terminal.Value(d.Denied) + terminal.Value(d.RateLimited) + terminal.Value(d.MTLSFailed)
}

// cell is the column DENIED, which tables have only if some row has denials.
func (d deniedDoc) cell() terminal.Cell {
	switch n := d.total(); {
	case n > 0:
		return terminal.Cell{Text: terminal.OrNone(&n, "%d"), Color: terminal.Red}
	case d.Denied != nil:
		return terminal.Cell{Text: "0"}
	}
	return terminal.Cell{}
}

func anyDenied[D interface{ total() uint64 }](docs []D) bool {
	return slices.ContainsFunc(docs, func(d D) bool { return d.total() > 0 })
}

// printDenials prints the causes below a table, real ones and those of dry runs. of returns a row's destination and its denials.
func printDenials[D any](p *terminal.Printer, docs []D, of func(D) (string, deniedDoc)) {
	table := func(title string, list func(deniedDoc) []denialDoc) {
		grid, empty := terminal.NewGrid(title, "CALLER", "IDENTITY", "COUNT", "REASON", "POLICY"), true
		for _, doc := range docs {
			at, denials := of(doc)
			for _, d := range list(denials) {
				caller := cmp.Or(path(d.Source.Cluster, d.Source.Namespace, d.Source.Workload), "unknown")
				grid.Cells(terminal.Cell{Text: at}, terminal.Cell{Text: caller}, terminal.Cell{Text: terminal.Value(d.Source.Principal)},
					terminal.Cell{Text: terminal.OrNone(&d.Count, "%d")}, terminal.Cell{Text: d.Reason}, terminal.Cell{Text: terminal.Value(d.Policy)})
				empty = false
			}
		}
		if !empty {
			p.Printf("\n")
			grid.Print(p, "")
		}
	}
	table("DENIED AT", func(d deniedDoc) []denialDoc { return d.Denials })
	table("DRY RUN WOULD DENY AT", func(d deniedDoc) []denialDoc { return d.DryRun })
}
