package install

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

// problemsDoc is the part of check's JSON that has the fields of [adminjson.ProblemReport].
type problemsDoc struct {
	Health   string              `json:"health"`
	Verdict  string              `json:"verdict"`
	Current  bool                `json:"current"`
	Problems []adminjson.Problem `json:"problems"`
	Rest     int                 `json:"moreProblems"`
	Advice   []adminjson.Problem `json:"advice"`
}

// problemsOf adds the checks that the list does not cover.
func problemsOf(list *adminpb.ProblemList, more []command.Check) *problemsDoc {
	items := slices.Clone(list.GetItems())
	for _, c := range more {
		check := health.Check{ID: c.ID, Status: c.Status, Message: c.Message, Hint: c.Hint, CausedBy: c.CausedBy}
		if p := adminjson.ProblemOfCheck(check); p != nil {
			items = append(items, p)
		}
	}
	r := adminjson.ProblemReportOf(&adminpb.ProblemList{Items: items, Stale: list.GetStale()})
	return &problemsDoc{r.Health, r.Verdict, r.Current, r.Items, r.Rest, r.Advice}
}

// print omits the fixes of checks, which are printed above it.
func (d *problemsDoc) print(p *terminal.Printer) {
	p.Printf("\n")
	color := map[string]terminal.Color{"well": terminal.Green, "failing": terminal.Red, "degraded": terminal.Yellow, "stale": terminal.Yellow}
	for i := range d.Problems {
		item := &d.Problems[i]
		p.Printf("%d. [%s] %s\n", i+1, terminal.Clean(item.Severity), terminal.Clean(item.Summary))
		services := terminal.Map(item.Services,
			func(s adminjson.ProblemService) string { return strings.TrimPrefix(s.Namespace+"/"+s.Name, "/") })
		if item.Kind != "cluster" && len(services) > 0 {
			services = services[1:] // the summary names it
		}
		if len(item.Failovers) > 0 {
			services = services[min(len(item.Failovers), mostFailovers, len(services)):]
		}
		since := ""
		if item.Since != nil {
			since = item.Since.Local().Format(time.DateTime)
		}
		fix := item.Hint
		if item.Kind == "check" {
			fix = ""
		}
		for _, f := range item.Failovers[:min(len(item.Failovers), mostFailovers)] {
			p.Printf("   affects: %s\n", terminal.Clean(describeFailover(f)))
		}
		for _, line := range [][2]string{
			{"affects", hint.Several(services, 5)}, {"clients", strings.Join(item.Clients, ", ")},
			{"since", since}, {"cause", item.Cause}, {"fix", fix}, {"next", item.Next},
		} {
			if line[1] != "" {
				p.Printf("   %-8s %s\n", line[0]+":", terminal.Clean(line[1]))
			}
		}
	}
	advice := ""
	if len(d.Advice) > 0 {
		ids := terminal.Map(d.Advice, func(a adminjson.Problem) string { return strings.TrimPrefix(a.ID, "check/") })
		advice = " (advice: " + terminal.Clean(strings.Join(ids, ", ")) + ")"
	}
	p.Printf("Verdict: %s%s\n", p.Paint(color[d.Health], d.Verdict), advice)
}

// mostFailovers get a line each.
const mostFailovers = 5

func describeFailover(f adminjson.Failover) string {
	var parts []string
	if f.NoEndpoints {
		parts = append(parts, "no other cluster has endpoints")
	} else if len(f.Clusters) > 0 {
		parts = append(parts, "served by "+hint.Several(f.Clusters, 5))
	}
	switch {
	case f.Errors > 0:
		parts = append(parts, fmt.Sprintf("%d of %d calls failed", f.Errors, f.Requests))
	case f.Requests > 0:
		parts = append(parts, fmt.Sprintf("the loss failed none of %d calls", f.Requests))
	default:
		parts = append(parts, "no calls")
	}
	return strings.TrimPrefix(f.Namespace+"/"+f.Name, "/") + ": " + strings.Join(parts, "; ") + " in the last minute"
}

// failure is the error of --fail-on-problems.
func (d *problemsDoc) failure() error {
	if d.Health == "well" {
		return nil
	}
	err := hint.Code(fmt.Errorf("the mesh is not healthy: %s", d.Verdict), "checks_failed")
	return hint.Wrap(err, "resolve what the list names, and run the check again")
}
