package observe

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// whyDoc is the output of stat --why. The fields that it adds are those of [adminpb.Diagnosis].
type whyDoc struct {
	terminal.List[statDoc]
	Failures     []failureDoc    `json:"failures"`
	Dependencies []dependencyDoc `json:"dependencies"`
}

type causeDoc struct {
	Reason string `json:"reason"`
	Text   string `json:"text"`
	Status string `json:"status"`
	Flags  string `json:"flags"`
}

type failureDoc struct {
	Cause         causeDoc `json:"cause"`
	Cluster       string   `json:"cluster"`
	Version       string   `json:"version"`
	ClientCluster string   `json:"clientCluster"`
	Backend       string   `json:"backend"`
	Count         uint64   `json:"count"`
}

type dependencyDoc struct {
	Hops     uint32   `json:"hops"`
	Client   string   `json:"client"`
	Service  string   `json:"service"`
	Cluster  string   `json:"cluster"`
	Requests uint64   `json:"requests"`
	Errors   uint64   `json:"errors"`
	Denied   uint64   `json:"denied"`
	P99Ms    *float64 `json:"p99Ms"`
	Cause    causeDoc `json:"cause"` // empty without errors
	Deepest  bool     `json:"deepest"`
}

func docOfCause(c *adminpb.Cause) causeDoc {
	return causeDoc{c.GetReason(), c.GetText(), c.GetStatus(), c.GetFlags()}
}

func namespaced(namespace, name string) string { return strings.TrimPrefix(namespace+"/"+name, "/") }

// printWhy prints a service's stats with its diagnosis.
func printWhy(ctx context.Context, p *terminal.Printer, cp command.Client, request *adminpb.StatRequest, stats []statDoc) error {
	request = proto.CloneOf(request)
	request.Why = true
	r, err := cp.Mesh.Stat(ctx, request)
	if err != nil {
		return err
	}
	if r.GetDiagnosis() == nil {
		return hint.Wrap(errors.New("the control plane does not support --why"), "upgrade the control plane")
	}
	doc := whyDoc{List: terminal.NewList("StatList", stats)}
	doc.Failures = terminal.Map(r.Diagnosis.Failures, func(f *adminpb.Failure) failureDoc {
		return failureDoc{docOfCause(f.Cause), f.Cluster, f.Version, f.ClientCluster, namespaced(f.BackendNamespace, f.Backend), f.Number}
	})
	doc.Dependencies = terminal.Map(r.Diagnosis.Dependencies, func(d *adminpb.Dependency) dependencyDoc {
		return dependencyDoc{
			d.Hops, namespaced(d.ClientNamespace, d.Client), namespaced(d.Namespace, d.Name), d.Cluster,
			d.Number, d.Errors, d.Denied, d.P99Ms, docOfCause(d.Cause), d.Deepest,
		}
	})
	table := statView(stats)
	return p.Print(terminal.View{Doc: doc, Names: table.Names, Text: func(p *terminal.Printer) {
		table.Text(p)
		doc.print(p)
	}})
}

func (doc whyDoc) print(p *terminal.Printer) {
	cells := func(values ...any) []terminal.Cell {
		return terminal.Map(values, func(v any) terminal.Cell { return terminal.Cell{Text: fmt.Sprint(v)} })
	}
	failures := terminal.NewGrid("FAILED", "CAUSE", "STATUS", "FLAGS", "CLUSTER", "VERSION", "BACKEND", "CLIENT CLUSTER")
	for _, f := range doc.Failures {
		failures.Cells(cells(f.Count, f.Cause.Text, f.Cause.Status, f.Cause.Flags, f.Cluster, f.Version, f.Backend, f.ClientCluster)...)
	}
	p.Printf("\n")
	none := "no failures"
	if anyDenied(doc.Items) {
		none += " other than the denied calls above"
	}
	failures.Print(p, none)
	calls := terminal.NewGrid("CLIENT", "CALLS", "CLUSTER", "REQUESTS", "ERRORS", "DENIED", "P99", "CAUSE")
	for _, d := range doc.Dependencies {
		cause := d.Cause.Text
		if d.Deepest {
			cause = strings.TrimSpace(cause + " (deepest)")
		}
		calls.Cells(cells(d.Client, d.Service, d.Cluster, d.Requests, d.Errors, d.Denied, milliseconds(d.P99Ms), cause)...)
	}
	p.Printf("\n")
	calls.Print(p, "no outbound calls")
}
