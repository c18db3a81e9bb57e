package view

import (
	"time"

	"isthmus.dev/isthmus/api/adminpb"
)

// Past is what can be looked back at.
type Past struct {
	From time.Time `json:"from"`
	// Now is by the control plane's clock, to ten seconds: it is told when it is another.
	Now      time.Time `json:"now"`
	Warnings []Warning `json:"warnings"` // in that time, the oldest first
}

// Warning is when something went wrong, and what.
type Warning struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
}

// nowStep is how finely Past tells what time it is.
const nowStep = 10 * time.Second

// PastOf puts them together; events are warnings.
func PastOf(p *adminpb.PastResponse, events []*adminpb.Event) *Past {
	out := &Past{From: time.UnixMilli(p.GetFromUnixMs()).UTC().Truncate(time.Second), Now: time.UnixMilli(p.GetNowUnixMs()).UTC().Truncate(nowStep), Warnings: []Warning{}}
	if now := time.UnixMilli(p.GetNowUnixMs()); now.Sub(out.From) >= time.Hour-time.Second { // it moves along
		out.From = out.From.Truncate(nowStep).Add(nowStep)
	}
	for _, e := range events {
		if at := time.UnixMilli(e.GetLastUnixMs()).UTC(); at.After(out.From) {
			out.Warnings = append(out.Warnings, Warning{at, e.GetReason() + " " + e.GetObject()})
		}
	}
	return out
}

// Ageless leaves out how old things are: of the past nobody remembers it.
func (m *Map) Ageless() {
	for i := range m.Clusters {
		m.Clusters[i].LastSeenSeconds = nil
	}
}

// Ageless is as that of [Map].
func (t *Trust) Ageless() {
	for i := range t.Clusters {
		t.Clusters[i].ReportedSeconds = nil
	}
}

// Changes are what is different between two moments.
type Changes struct {
	From time.Time `json:"from"`
	// To is null for now.
	To    *time.Time   `json:"to"`
	Items []Difference `json:"items"`
	Rest  uint32       `json:"rest"` // that are left out
	// Missing are the members whose routes and policies could not be compared for the whole period.
	Missing []string `json:"missing,omitempty"`
}

// Difference is one thing that is another than it was.
type Difference struct {
	Kind    string  `json:"kind"`
	Name    string  `json:"name"`
	Cluster string  `json:"cluster"`
	Before  *string `json:"before"` // null: there was none
	After   *string `json:"after"`
}

// ChangesOf says what there is between the moments that were asked about.
func ChangesOf(r *adminpb.CompareResponse, asked *adminpb.CompareRequest) Changes {
	// Rounded up: the page passes it to isthmus diff, which rejects a time before the start of the history.
	from := time.UnixMilli(asked.GetFromUnixMs()).UTC().Add(time.Second - time.Millisecond).Truncate(time.Second)
	out := Changes{From: from, Items: []Difference{}, Rest: r.GetRest(), Missing: r.GetMissing()}
	if asked.GetToUnixMs() > 0 {
		out.To = new(time.UnixMilli(asked.GetToUnixMs()).UTC())
	}
	text := func(s string) *string {
		if s == "" {
			return nil
		}
		return &s
	}
	for _, d := range r.GetDifferences() {
		out.Items = append(out.Items, Difference{d.GetKind(), d.GetName(), d.GetCluster(), text(d.GetBefore()), text(d.GetAfter())})
	}
	return out
}
