package adminjson

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
)

// This file orders the control plane's list of problems and states its verdict, alike for the CLI and the dashboard.

// The severities. Advice threatens no traffic.
const (
	Critical = "critical"
	Warning  = "warning"
	Advice   = "advice"
)

// mostItems limits a report.
const mostItems = 100

// ProblemOfCheck returns the problem that a check reports, or nil if it passed or another check explains it.
func ProblemOfCheck(c health.Check) *adminpb.Problem {
	p := &adminpb.Problem{Id: "check/" + c.ID, Severity: Warning, Summary: c.Message, Hint: c.Hint}
	switch {
	case c.Status == health.Fail:
		p.Severity = Critical
	case c.Status != health.Warn || c.CausedBy != "":
		return nil
	case health.IsAdvice(c.ID):
		p.Severity = Advice
	}
	return p
}

// ProblemReport is the list in JSON.
type ProblemReport struct {
	// Health is well only if Items is empty and Current is set. Otherwise it is failing, degraded or stale.
	Health  string    `json:"health"`
	Verdict string    `json:"verdict"`
	Current bool      `json:"current"`
	Items   []Problem `json:"items"` // the worst first
	Rest    int       `json:"rest"`
	Advice  []Problem `json:"advice"`
}

// Problem is an [adminpb.Problem] in JSON.
type Problem struct {
	ID       string           `json:"id"`
	Kind     string           `json:"kind"`
	Severity string           `json:"severity"`
	Summary  string           `json:"summary"`
	Clients  []string         `json:"clients"`
	Since    *time.Time       `json:"since"`
	Cause    string           `json:"cause"`
	Next     string           `json:"next"`
	Hint     string           `json:"hint"`
	Cluster  string           `json:"cluster"` // of the kind cluster
	Services []ProblemService `json:"services"`
	Requests uint64           `json:"requests"`
	Errors   uint64           `json:"errors"`
	// Failovers are the services that a lost cluster exports, those with errors first.
	Failovers []Failover `json:"failovers"`
}

// Failover is an [adminpb.Failover] in JSON.
type Failover struct {
	Namespace   string   `json:"namespace"`
	Name        string   `json:"name"`
	Clusters    []string `json:"clusters"`
	Requests    uint64   `json:"requests"`
	Errors      uint64   `json:"errors"`
	NoEndpoints bool     `json:"noEndpoints"`
}

// ProblemService is a destination. An external host has no namespace.
type ProblemService struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// ProblemReportOf orders a list and judges it.
func ProblemReportOf(list *adminpb.ProblemList) ProblemReport {
	out := ProblemReport{Health: string(health.Well), Verdict: "no problems", Current: !list.GetStale(), Items: []Problem{},
		Advice: []Problem{}}
	critical := 0
	for _, p := range slices.SortedFunc(slices.Values(list.GetItems()), compare) {
		if p.GetSeverity() == Advice {
			out.Advice = append(out.Advice, itemOf(p))
			continue
		}
		out.Items = append(out.Items, itemOf(p))
		if p.GetSeverity() == Critical {
			critical++
		}
	}
	switch n := len(out.Items); {
	case n == 1:
		out.Health, out.Verdict = string(health.Degraded), "1 problem"
	case n > 1:
		out.Health, out.Verdict = string(health.Degraded), fmt.Sprintf("%d problems", n)
	case !out.Current:
		out.Health, out.Verdict = "stale", "no known problems, but the list may be incomplete"
	}
	if critical > 0 {
		out.Health, out.Verdict = string(health.Failing), fmt.Sprintf("%s, %d critical", out.Verdict, critical)
	}
	out.Rest = max(0, len(out.Items)-mostItems)
	out.Items = out.Items[:len(out.Items)-out.Rest]
	return out
}

func compare(a, b *adminpb.Problem) int {
	order := []string{Critical, Warning, Advice}
	return cmp.Or(cmp.Compare(slices.Index(order, a.GetSeverity()), slices.Index(order, b.GetSeverity())),
		cmp.Compare(b.GetErrors(), a.GetErrors()), cmp.Compare(len(b.GetFailovers()), len(a.GetFailovers())), cmp.Compare(a.GetId(), b.GetId()))
}

func itemOf(p *adminpb.Problem) Problem {
	kind, subject, _ := strings.Cut(p.GetId(), "/")
	item := Problem{
		ID: p.GetId(), Kind: kind, Severity: p.GetSeverity(), Summary: p.GetSummary(), Clients: append([]string{}, p.GetClients()...),
		Cause: p.GetCause(), Next: p.GetNext(), Hint: p.GetHint(), Services: []ProblemService{}, Requests: p.GetRequests(), Errors: p.GetErrors(),
	}
	item.Failovers = []Failover{}
	for _, f := range p.GetFailovers() {
		item.Failovers = append(item.Failovers, Failover{
			f.GetNamespace(), f.GetName(), append([]string{}, f.GetClusters()...), f.GetRequests(), f.GetErrors(), f.GetNoEndpoints(),
		})
	}
	if kind == "cluster" {
		item.Cluster = subject
	}
	if ms := p.GetSinceUnixMs(); ms != 0 {
		item.Since = new(time.UnixMilli(ms).UTC().Truncate(time.Second))
	}
	for _, s := range p.GetServices() {
		at := strings.IndexByte(s, '/')
		item.Services = append(item.Services, ProblemService{s[:max(0, at)], s[at+1:]})
	}
	return item
}
