package observe

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/internal/output"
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

func docOfDenials(d *admin.Denials) deniedDoc {
	doc := deniedDoc{Denied: new(d.GetDenied()), RateLimited: new(d.GetRateLimited()), MTLSFailed: new(d.GetMtlsFailed())}
	for _, c := range d.GetCauses() {
		doc.Denials = append(doc.Denials, denialDoc{docOfSource(c.GetSource()), c.GetReason(), output.Optional(c.GetPolicy()), c.GetNumber()})
	}
	return doc
}

func docOfSource(p *admin.Party) sourceDoc {
	return sourceDoc{
		output.Optional(p.GetCluster()), output.Optional(p.GetNamespace()), output.Optional(p.GetWorkload()), output.Optional(p.GetPrincipal()),
	}
}

func (d deniedDoc) total() uint64 {
	return output.Value(d.Denied) + output.Value(d.RateLimited) + output.Value(d.MTLSFailed)
}

// cell is the column DENIED, which tables have only if some row has denials.
func (d deniedDoc) cell() output.Cell {
	switch n := d.total(); {
	case n > 0:
		return output.Cell{Text: output.OrNone(&n, "%d"), Color: output.Red}
	case d.Denied != nil:
		return output.Cell{Text: "0"}
	}
	return output.Cell{}
}

func anyDenied[D interface{ total() uint64 }](docs []D) bool {
	return slices.ContainsFunc(docs, func(d D) bool { return d.total() > 0 })
}

// printDenials prints the causes below a table, if there are any. of returns a row's destination and its denials.
func printDenials[D interface{ total() uint64 }](p *output.Printer, docs []D, of func(D) (string, []denialDoc)) {
	if !anyDenied(docs) {
		return
	}
	grid := output.NewGrid("DENIED AT", "CALLER", "IDENTITY", "COUNT", "REASON", "POLICY")
	for _, doc := range docs {
		at, denials := of(doc)
		for _, d := range denials {
			caller := cmp.Or(path(d.Source.Cluster, d.Source.Namespace, d.Source.Workload), "unknown")
			grid.Cells(output.Cell{Text: at}, output.Cell{Text: caller}, output.Cell{Text: output.Value(d.Source.Principal)},
				output.Cell{Text: output.OrNone(&d.Count, "%d")}, output.Cell{Text: d.Reason}, output.Cell{Text: output.Value(d.Policy)})
		}
	}
	p.Printf("\n")
	grid.Print(p, "")
}
