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
}

type denialDoc struct {
	Source sourceDoc `json:"source"`
	Reason string    `json:"reason"`
	Policy *string   `json:"policy"`
	Count  uint64    `json:"count"`
}

func docOfDenials(d *adminpb.Denials) deniedDoc {
	doc := deniedDoc{Denied: new(d.GetDenied()), RateLimited: new(d.GetRateLimited()), MTLSFailed: new(d.GetMtlsFailed())}
	for _, c := range d.GetCauses() {
		doc.Denials = append(doc.Denials, denialDoc{docOfSource(c.GetSource()), c.GetReason(), terminal.Optional(c.GetPolicy()), c.GetNumber()})
	}
	return doc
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

// printDenials prints the causes below a table, if there are any. of returns a row's destination and its denials.
func printDenials[D interface{ total() uint64 }](p *terminal.Printer, docs []D, of func(D) (string, []denialDoc)) {
	if !anyDenied(docs) {
		return
	}
	grid := terminal.NewGrid("DENIED AT", "CALLER", "IDENTITY", "COUNT", "REASON", "POLICY")
	for _, doc := range docs {
		at, denials := of(doc)
		for _, d := range denials {
			caller := cmp.Or(path(d.Source.Cluster, d.Source.Namespace, d.Source.Workload), "unknown")
			grid.Cells(terminal.Cell{Text: at}, terminal.Cell{Text: caller}, terminal.Cell{Text: terminal.Value(d.Source.Principal)},
				terminal.Cell{Text: terminal.OrNone(&d.Count, "%d")}, terminal.Cell{Text: d.Reason}, terminal.Cell{Text: terminal.Value(d.Policy)})
		}
	}
	p.Printf("\n")
	grid.Print(p, "")
}
