package route

import (
	"fmt"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/terminal"
)

// accessDoc lists the recent clients that the policies in files would deny.
type accessDoc struct {
	DryRuns []string          `json:"dryRuns"` // policies that were judged as enforced
	Denials []accessDenialDoc `json:"denials"`
	Periods []accessPeriodDoc `json:"periods"` // the clusters that were checked
	Notes   []accessNoteDoc   `json:"notes"`   // what was not
}

type accessDenialDoc struct {
	Cluster     string   `json:"cluster"`
	Client      string   `json:"client"`
	Destination string   `json:"destination"`
	Addresses   []string `json:"addresses"` // of passthrough destinations
	Calls       uint64   `json:"calls"`
	Extent      string   `json:"extent"` // all, some or unknown
	Reason      string   `json:"reason"`
}

type accessPeriodDoc struct {
	Cluster string  `json:"cluster"`
	Seconds float64 `json:"seconds"`
}

type accessNoteDoc struct {
	Cluster   string `json:"cluster"`
	Namespace string `json:"namespace"`
	Code      string `json:"code"`
	Text      string `json:"text"`
}

// docOfAccess returns nil if the files have nothing that could deny a client.
func docOfAccess(a *adminpb.AccessForecast) *accessDoc {
	if len(a.GetPeriods()) == 0 {
		return nil
	}
	doc := &accessDoc{DryRuns: terminal.OrEmpty(a.GetDryRuns()), Denials: []accessDenialDoc{}, Notes: []accessNoteDoc{}}
	for _, d := range a.GetDenials() {
		doc.Denials = append(doc.Denials, accessDenialDoc{
			d.GetCluster(), d.GetClient(), d.GetDestination(), terminal.OrEmpty(d.GetAddresses()), d.GetCalls(), d.GetExtent(), d.GetReason(),
		})
	}
	for _, p := range a.GetPeriods() {
		doc.Periods = append(doc.Periods, accessPeriodDoc{p.GetCluster(), float64(p.GetSpanMs()) / 1000})
	}
	for _, n := range a.GetNotes() {
		doc.Notes = append(doc.Notes, accessNoteDoc{n.GetCluster(), n.GetNamespace(), n.GetCode(), n.GetText()})
	}
	return doc
}

var extents = map[string]terminal.Cell{
	"all": {Text: "all", Color: terminal.Red}, "some": {Text: "some requests", Color: terminal.Yellow},
	"unknown": {Text: "possibly", Color: terminal.Yellow},
}

func printAccess(p *terminal.Printer, doc *accessDoc) {
	if len(doc.DryRuns) > 0 {
		p.Printf("dry run, judged as if it were enforced: %s\n\n", terminal.Clean(strings.Join(doc.DryRuns, ", ")))
	}
	grid := terminal.NewGrid("CLUSTER", "CLIENT", "DESTINATION", "CALLS", "WOULD DENY", "REASON")
	for _, d := range doc.Denials {
		if len(d.Addresses) > 0 {
			d.Destination += " (" + strings.Join(d.Addresses, ", ") + ")"
		}
		grid.Cells(terminal.Cell{Text: d.Cluster}, terminal.Cell{Text: d.Client}, terminal.Cell{Text: d.Destination},
			terminal.Cell{Text: fmt.Sprint(d.Calls)}, extents[d.Extent], terminal.Cell{Text: d.Reason})
	}
	grid.Print(p, "none of the clients that were checked would be denied")
	var periods []string
	for _, period := range doc.Periods {
		periods = append(periods, fmt.Sprintf("%s for the last %v", period.Cluster, time.Duration(period.Seconds)*time.Second))
	}
	p.Printf("\nchecked the traffic of %s; clients that were idle then may be missing\n", terminal.Clean(strings.Join(periods, ", ")))
	for _, n := range doc.Notes {
		p.Printf("%s %s\n", p.Paint(terminal.Yellow, terminal.Clean(n.Cluster+", namespace "+n.Namespace+":")), terminal.Clean(n.Text))
	}
}
