package route

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

func newExplain(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "explain", Short: "Explain how requests are routed", Example: "  isthmus --context east explain route --from storefront.shop --to reviews.shop.svc.clusterset.local:8080/"}
	c.AddCommand(newExplainRoute(g), newExplainService(g))
	return c
}

// explainDoc is the answer of explain route in JSON.
type explainDoc struct {
	From    string            `json:"from"`
	To      explainTargetDoc  `json:"to"`
	Verdict string            `json:"verdict"` // forwarded, refused, no-route
	Steps   []explainStepDoc  `json:"steps"`
	Shares  []explainShareDoc `json:"shares"`
	Warning string            `json:"warning,omitempty"` // names the unreachable clusters among Shares
}

type explainTargetDoc struct {
	Host string `json:"host"`
	Port uint32 `json:"port"`
	Path string `json:"path"`
}

// explainStepDoc is one decision; null is what no object says.
type explainStepDoc struct {
	Step     string               `json:"step"`
	Decision string               `json:"decision"`
	Reason   string               `json:"reason"`
	Object   *string              `json:"object"`
	Path     *string              `json:"path"`
	File     *string              `json:"file"`
	Line     *int32               `json:"line"`
	Rejected []explainRejectedDoc `json:"rejected"`
}

type explainRejectedDoc struct {
	Object string `json:"object"`
	Reason string `json:"reason"`
}

// explainShareDoc is what a zone of a cluster gets; an empty cluster is nobody.
type explainShareDoc struct {
	Cluster   string               `json:"cluster"`
	Zone      *string              `json:"zone"`
	Subset    *string              `json:"subset"`
	Host      string               `json:"host"`
	Predicted float64              `json:"predicted"`
	Chosen    bool                 `json:"chosen,omitempty"` // by the client, of a headless Service
	Measured  *float64             `json:"measured"`         // null: nothing was measured
	Endpoints []explainEndpointDoc `json:"endpoints"`
}

type explainEndpointDoc struct {
	Name     string  `json:"name"`
	Healthy  bool    `json:"healthy"`
	Weight   uint32  `json:"weight"`
	Priority uint32  `json:"priority"`
	Excluded *string `json:"excluded"` // why proxies are not told of it
	Idle     *string `json:"idle"`     // why it gets nothing although it could answer
}

func newExplainRoute(g *command.Globals) *cobra.Command {
	var from, to, method, account, claims string
	var headers, changes []string
	c := &cobra.Command{
		Use:   "route --from CLIENT --to HOST[:PORT][/PATH]",
		Short: "Show which route, cluster and endpoints handle a request",
		Long: `Traces one request through the configuration of a workload's sidecar: identity, listener, route,
traffic shares, east-west gateway and authorization at the server. No request is sent.

SHARE is the share of requests that a destination should receive, predicted from configuration and
endpoint health. MEASURED is the actual share of the workload's requests on the same route in the
last minute. If the two differ, the command queries the sidecar for the endpoints that outlier
detection has ejected.

If CLIENT names several pods, the first is used. If it is "outside", an IP address or an ingress
gateway, the request enters through a gateway.

--if simulates a change without applying it, and is repeatable:
  cluster:NAME=gone       gateway:CLUSTER=gone     zone:CLUSTER/ZONE=gone   workload:NS/NAME=gone
  link:A-B=cut            evict:NAME               file:PATH                weight:NS/NAME:SUBSET=W
  cluster:NAME=drained
"file:" applies the resources in PATH. "weight:" sends W percent of a route's traffic to SUBSET, and
its other destinations share the rest. If the object NAME has several routes, write NS/NAME/ROUTE.

The exit code is 0 whether the request would succeed or fail. It is 1 if the workload or host does
not exist.`,
		Example: `  isthmus --context east explain route --from storefront.shop --to reviews.shop.svc.clusterset.local:8080/
  isthmus --context east explain route --from storefront.shop --to reviews.shop.svc.clusterset.local --if cluster:north=gone`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			request, err := explainRequest(g, from, to, headers, changes)
			if err != nil {
				return err
			}
			if request.Method, request.Account, request.Claims = method, account, claims; claims != "" && json.Unmarshal([]byte(claims), &map[string]any{}) != nil {
				return exit.Usagef("--claims %q is not a JSON object", claims)
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Mesh.Explain(ctx, request)
				if err != nil {
					return err
				}
				doc := docOfAnswer(response)
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{doc.Verdict}, Text: func(p *terminal.Printer) { printAnswer(p, doc) }})
			})
		},
	}
	flags := c.Flags()
	flags.StringVar(&from, "from", "", command.ClientUsage)
	flags.StringVar(&to, "to", "", "destination: HOST[:PORT][/PATH]")
	flags.StringVar(&method, "method", "GET", "HTTP method")
	flags.StringArrayVar(&headers, "header", nil, "request header, NAME=VALUE; repeatable")
	flags.StringVar(&account, "as", "", "service account of the client (default: the workload's own)")
	flags.StringVar(&claims, "claims", "", `claims of a JWT that is assumed valid, as JSON: {"iss": "…", "sub": "…"}`)
	flags.StringArrayVar(&changes, "if", nil, "change to simulate; repeatable")
	command.Must(c.MarkFlagRequired("from"))
	command.Must(c.MarkFlagRequired("to"))
	return g.Dated(c)
}

// explainRequest reads the flags, and the files of changes.
func explainRequest(g *command.Globals, from, to string, headers, changes []string) (*adminpb.ExplainRequest, error) {
	if _, err := command.ParseClient(from, ""); err != nil {
		return nil, err
	}
	request := &adminpb.ExplainRequest{From: from, Namespace: g.NamespaceOrDefault()}
	if err := readTarget(request, to); err != nil {
		return nil, err
	}
	for _, h := range headers {
		name, value, ok := strings.Cut(h, "=")
		if name = strings.ToLower(strings.TrimSpace(name)); !ok || name == "" {
			return nil, exit.Usagef("--header %q is not NAME=VALUE", h)
		}
		request.Headers = append(request.Headers, &adminpb.ExplainHeader{Name: name, Value: value})
	}
	var err error
	request.Changes, err = readChanges(g, changes)
	return request, err
}

// readChanges reads what --if says, and the files of it.
func readChanges(g *command.Globals, changes []string) ([]*adminpb.ExplainChange, error) {
	var out []*adminpb.ExplainChange
	for _, text := range changes {
		change := &adminpb.ExplainChange{Text: text}
		if path, ok := strings.CutPrefix(text, "file:"); ok && path != "" {
			raw, err := g.Read(path, config.MaxInputBytes)
			if err != nil {
				return nil, err
			}
			change.Yaml = raw
		}
		out = append(out, change)
	}
	return out, nil
}

// readTarget reads HOST[:PORT][/PATH]. An IPv6 address is in brackets. A port that is not said is the control plane's to find.
func readTarget(request *adminpb.ExplainRequest, text string) error {
	authority, path := text, "/"
	if i := strings.IndexAny(text, "/?"); i >= 0 {
		authority, path = text[:i], "/"+strings.TrimPrefix(text[i:], "/")
	}
	host, port, said := strings.Cut(authority, ":")
	if literal, rest, ok := strings.Cut(authority, "]"); ok && literal != "" && literal[0] == '[' {
		address, _ := netip.ParseAddr(literal[1:])
		port, said = strings.CutPrefix(rest, ":")
		if address.Is6() && (said || rest == "") {
			host = address.String()
		}
	}
	if host == "" || strings.Contains(text, "://") || strings.ContainsAny(host, " []@%") {
		return exit.Usagef("--to %q is not HOST[:PORT][/PATH]", text)
	}
	request.Host, request.Path = host, path
	if said {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 {
			return exit.Usagef("--to %q: port %q is not a number from 1 to 65535", text, port)
		}
		request.Port = uint32(n)
	}
	return nil
}

func docOfAnswer(r *adminpb.ExplainResponse) explainDoc {
	doc := explainDoc{From: r.GetFrom(), To: explainTargetDoc{r.GetHost(), r.GetPort(), r.GetPath()}, Verdict: r.GetVerdict(),
		Steps: []explainStepDoc{}, Shares: []explainShareDoc{}, Warning: r.GetWarning()}
	for _, s := range r.GetSteps() {
		step := explainStepDoc{Step: s.GetStep(), Decision: s.GetDecision(), Reason: s.GetReason(), Object: terminal.Optional(s.GetObject()),
			Path: terminal.Optional(s.GetPath()), File: terminal.Optional(s.GetFile()), Rejected: []explainRejectedDoc{}}
		if line := s.GetLine(); line > 0 {
			step.Line = &line
		}
		for _, o := range s.GetRejected() {
			step.Rejected = append(step.Rejected, explainRejectedDoc{o.GetObject(), o.GetReason()})
		}
		doc.Steps = append(doc.Steps, step)
	}
	for _, s := range r.GetShares() {
		share := explainShareDoc{Cluster: s.GetCluster(), Zone: terminal.Optional(s.GetZone()), Subset: terminal.Optional(s.GetSubset()), Host: s.GetHost(),
			Predicted: s.GetPredicted(), Chosen: s.GetChosen(), Measured: s.Measured, Endpoints: []explainEndpointDoc{}}
		for _, e := range s.GetEndpoints() {
			share.Endpoints = append(share.Endpoints, explainEndpointDoc{e.GetName(), e.GetHealthy(), e.GetWeight(), e.GetPriority(), terminal.Optional(e.GetExcluded()), terminal.Optional(e.GetIdle())})
		}
		doc.Shares = append(doc.Shares, share)
	}
	return doc
}

// printAnswer prints the chain of decisions, numbered, then the shares.
func printAnswer(p *terminal.Printer, doc explainDoc) {
	color := terminal.Green
	if doc.Verdict != "forwarded" {
		color = terminal.Red
	} else if doc.Warning != "" {
		color = terminal.Yellow
	}
	to := net.JoinHostPort(doc.To.Host, fmt.Sprint(doc.To.Port)) + doc.To.Path
	p.Printf("%s -> %s: %s\n\n", terminal.Clean(doc.From), terminal.Clean(to), p.Paint(color, terminal.Clean(doc.Verdict)))
	if doc.Warning != "" {
		p.Printf("%s %s\n\n", p.Paint(terminal.Yellow, "warning:"), terminal.Clean(doc.Warning))
	}
	const indent = "                   "
	for i, s := range doc.Steps {
		p.Printf("%2d  %-13s  %s\n", i+1, terminal.Clean(s.Step), terminal.Clean(s.Decision))
		if s.Reason != "" {
			p.Printf("%s%s\n", indent, terminal.Clean(s.Reason))
		}
		if s.Object != nil {
			p.Printf("%sby %s\n", indent, terminal.Clean(originOf(s)))
		}
		for _, r := range s.Rejected {
			p.Printf("%snot %s: %s\n", indent, terminal.Clean(r.Object), terminal.Clean(r.Reason))
		}
	}
	if len(doc.Shares) > 0 {
		p.Printf("\n")
		printShares(p, doc.Shares)
	}
}

// printShares prints a line a share: what should be, what was, and who is left out.
func printShares(p *terminal.Printer, shares []explainShareDoc) {
	measured := slices.ContainsFunc(shares, func(s explainShareDoc) bool { return s.Measured != nil })
	header := []string{"SHARE", "CLUSTER", "ZONE", "SUBSET", "HOST", "ENDPOINTS"}
	if measured {
		header = slices.Insert(header, 1, "MEASURED")
	}
	grid := terminal.NewGrid(header...)
	for _, s := range shares {
		row := []string{terminal.Percent(s.Predicted), s.Cluster, terminal.Value(s.Zone), terminal.Value(s.Subset), s.Host, endpointCount(s)}
		if s.Chosen {
			row[0] = "client's choice"
		}
		if measured {
			really := ""
			if s.Measured != nil {
				really = terminal.Percent(*s.Measured)
			}
			row = slices.Insert(row, 1, really)
		}
		grid.Row(row...)
	}
	grid.Print(p, "no shares")
	for _, s := range shares {
		printEndpoints(p, s)
	}
}

// endpointState is empty for an endpoint that gets requests.
func endpointState(e explainEndpointDoc) string {
	switch {
	case e.Excluded != nil:
		return "excluded: " + *e.Excluded
	case e.Idle != nil:
		return *e.Idle
	case !e.Healthy:
		return "unhealthy"
	}
	return ""
}

func endpointCount(s explainShareDoc) string {
	used := slices.DeleteFunc(slices.Clone(s.Endpoints), func(e explainEndpointDoc) bool { return endpointState(e) != "" })
	return fmt.Sprintf("%d of %d in use", len(used), len(s.Endpoints))
}

// printEndpoints names a share's endpoints, on one line for each state.
func printEndpoints(p *terminal.Printer, s explainShareDoc) {
	byState := map[string][]string{}
	for _, e := range s.Endpoints {
		byState[endpointState(e)] = append(byState[endpointState(e)], e.Name)
	}
	for _, state := range slices.Sorted(maps.Keys(byState)) {
		names := strings.Join(byState[state], ", ")
		if p.Format != terminal.Wide {
			names = hint.Several(byState[state], 4)
		}
		place := strings.Join(strings.Fields(s.Cluster+" "+terminal.Value(s.Zone)+" "+terminal.Value(s.Subset)), " ")
		p.Printf("%s\n", terminal.Clean(fmt.Sprintf("%s: %s (%s)", place, names, cmp.Or(state, "in use"))))
	}
}

// originOf writes where a decision was written: object, field, file and line, as far as they are known.
func originOf(s explainStepDoc) string {
	out := *s.Object
	if s.Path != nil {
		out += " " + *s.Path
	}
	switch {
	case s.File != nil && s.Line != nil:
		out += fmt.Sprintf(" (%s:%d)", *s.File, *s.Line)
	case s.File != nil:
		out += " (" + *s.File + ")"
	case s.Line != nil:
		out += fmt.Sprintf(" (line %d)", *s.Line)
	}
	return out
}
