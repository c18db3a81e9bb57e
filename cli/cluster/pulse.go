package cluster

import (
	"fmt"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/terminal"
)

// pulseDoc is how a cluster says that it is. What is unknown is null.
type pulseDoc struct {
	State      string            `json:"state"` // fresh, stale
	AgeSeconds float64           `json:"ageSeconds"`
	Services   *pulseServicesDoc `json:"services"`
	Proxies    *pulseProxiesDoc  `json:"proxies"`
	Requests   *uint64           `json:"requests"` // in 30 s, with connections of TCP that have ended
	Errors     *uint64           `json:"errors"`
	P99Ms      *uint32           `json:"p99Ms"`
	Findings   *pulseFindingsDoc `json:"findings"`
	Expires    pulseExpiresDoc   `json:"expires"`
}

type pulseServicesDoc struct {
	Well       uint32 `json:"well"`
	Failing    uint32 `json:"failing"`
	Unanswered uint32 `json:"unanswered"`
	Denying    uint32 `json:"denying,omitempty"` // among well
}

type pulseProxiesDoc struct {
	Synced uint32 `json:"synced"`
	Behind uint32 `json:"behind"`
}

type pulseFindingsDoc struct {
	Errors   uint32 `json:"errors"`
	Warnings uint32 `json:"warnings"`
}

// pulseExpiresDoc has the first that ends of each kind.
type pulseExpiresDoc struct {
	Certificate  *time.Time `json:"certificate"`
	Intermediate *time.Time `json:"intermediate"`
	Root         *time.Time `json:"root"`
}

func docOfPulse(c *adminpb.Cluster) *pulseDoc {
	p := c.GetPulse()
	if p == nil {
		return nil
	}
	doc := &pulseDoc{State: "fresh", AgeSeconds: c.GetPulseAgeSeconds()}
	if c.GetPulseStale() {
		doc.State = "stale"
	}
	if s := p.GetServices(); s != nil {
		doc.Services = &pulseServicesDoc{s.GetWell(), s.GetFailing(), s.GetUnanswered(), s.GetDenying()}
	}
	if x := p.GetProxies(); x != nil {
		doc.Proxies = &pulseProxiesDoc{x.GetSynced(), x.GetBehind()}
	}
	if calls := p.GetCalls(); calls != nil {
		doc.Requests, doc.Errors = &calls.Number, &calls.Failed
		if calls.GetP99Ms() > 0 {
			doc.P99Ms = &calls.P99Ms
		}
	}
	if f := p.GetFindings(); f != nil {
		doc.Findings = &pulseFindingsDoc{f.GetErrors(), f.GetWarnings()}
	}
	end := func(minutes uint32) *time.Time {
		if minutes == 0 {
			return nil
		}
		return new(time.Unix(int64(minutes)*60, 0).UTC())
	}
	doc.Expires = pulseExpiresDoc{end(p.GetCertificateEnds()), end(p.GetIntermediateEnds()), end(p.GetRootEnds())}
	return doc
}

var pulseHeader = []string{"SERVICES", "PROXIES", "REQUESTS", "FAILED", "P99", "FINDINGS", "EXPIRES", "REPORTED"}

// cells are as pulseHeader says.
func (d *pulseDoc) cells(now time.Time) []terminal.Cell {
	cells := make([]terminal.Cell, len(pulseHeader))
	if d == nil {
		return cells
	}
	if s := d.Services; s != nil {
		cells[0] = bad(s.Failing+s.Unanswered, "%d/%d/%d", s.Well, s.Failing, s.Unanswered)
		if s.Denying > 0 {
			cells[0] = bad(s.Denying, "%s, %d denying", cells[0].Text, s.Denying)
		}
	}
	if x := d.Proxies; x != nil {
		cells[1] = bad(x.Behind, "%d/%d", x.Synced, x.Behind)
	}
	cells[2], cells[3] = terminal.Cell{Text: terminal.OrNone(d.Requests, "%d")}, terminal.Cell{Text: terminal.OrNone(d.Errors, "%d")}
	cells[4] = terminal.Cell{Text: terminal.OrNone(d.P99Ms, "%dms")}
	if f := d.Findings; f != nil {
		cells[5] = bad(f.Errors, "%d/%d", f.Errors, f.Warnings)
	}
	var first time.Time
	for _, one := range []struct {
		what string
		at   *time.Time
	}{{"certificate", d.Expires.Certificate}, {"intermediate", d.Expires.Intermediate}, {"root", d.Expires.Root}} {
		if one.at != nil && (first.IsZero() || one.at.Before(first)) {
			first = *one.at
			cells[6] = terminal.Cell{Text: one.what + " in " + terminal.Ago(first.Sub(now).Seconds())}
			if first.Before(now) {
				cells[6] = terminal.Cell{Text: one.what + " " + terminal.Ago(now.Sub(first).Seconds()) + " ago", Color: terminal.Red}
			}
		}
	}
	cells[7] = terminal.Cell{Text: terminal.Ago(d.AgeSeconds) + " ago"}
	if d.State == "stale" {
		cells[7] = terminal.Cell{Text: "stale, " + cells[7].Text, Color: terminal.Yellow}
	}
	return cells
}

// bad is red where there is something to look at.
func bad(n uint32, format string, values ...any) terminal.Cell {
	c := terminal.Cell{Text: fmt.Sprintf(format, values...)}
	if n > 0 {
		c.Color = terminal.Red
	}
	return c
}
