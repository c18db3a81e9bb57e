package observe

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/clientname"
	"isthmus.dev/isthmus/mesh/health"
)

// statKinds are by what calls are added up.
var statKinds = []string{"service", "workload", "cluster", "route", "gateway"}

// statDoc is what is known of the calls for one service, workload or cluster. Unknown is null.
type statDoc struct {
	Kind        string   `json:"kind"`
	Name        string   `json:"name"`
	Namespace   string   `json:"namespace"`
	Cluster     *string  `json:"cluster"` // null: no server was found, or one outside of the mesh
	Requests    *uint64  `json:"requests"`
	Errors      *uint64  `json:"errors"`
	RPS         *float64 `json:"rps"`
	SuccessRate *float64 `json:"successRate"` // 0..1; null without requests
	P50Ms       *float64 `json:"p50Ms"`
	P95Ms       *float64 `json:"p95Ms"`
	P99Ms       *float64 `json:"p99Ms"`
	Attempts    *uint64  `json:"attempts"`
	// Rate4xx and ClientP99Ms cover only what this cluster's proxies counted.
	Rate4xx     *float64 `json:"rate4xx,omitempty"`
	ClientP99Ms *float64 `json:"clientP99Ms,omitempty"`
	deniedDoc
	sessionsDoc
	// CountedBy is whose proxies have counted: callers, servers, or both for different requests.
	CountedBy     *string  `json:"countedBy"`
	WindowSeconds float64  `json:"windowSeconds"`
	AgeSeconds    *float64 `json:"ageSeconds"`
	State         string   `json:"state"` // fresh, stale, unknown
	// Object and Rule are those of a route: which rule took the requests.
	Object string `json:"object,omitempty"`
	Rule   string `json:"rule,omitempty"`
	// Connections are those through the cluster's gateways.
	Connections *connectionsDoc `json:"connections,omitempty"`

	health health.State
}

// connectionsDoc is what gateways have passed. Bytes are those of connections that have ended.
type connectionsDoc struct {
	Open     *uint64 `json:"open"` // now
	Opened   uint64  `json:"opened"`
	Ended    uint64  `json:"ended"`
	Refused  uint64  `json:"refused"`
	Sent     uint64  `json:"sentBytes"`     // to callers
	Received uint64  `json:"receivedBytes"` // from callers
}

// statFlags are those of stat and top.
type statFlags struct {
	request adminpb.StatRequest
	subject clientname.Client
	window  time.Duration
}

func (f *statFlags) add(g *command.Globals, c *cobra.Command, window time.Duration) {
	c.Flags().DurationVar(&f.window, "window", window, "time window, ending now")
	c.ValidArgsFunction = func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return statKinds, cobra.ShellCompDirectiveNoFileComp
		}
		return statNames(c.Context(), g, args), cobra.ShellCompDirectiveNoFileComp
	}
}

// parse takes the arguments: a kind and perhaps a name.
func (f *statFlags) parse(g *command.Globals, args []string) error {
	if len(args) == 1 {
		args = strings.SplitN(args[0], "/", 2)
	}
	kind := kindOf(args[0])
	if kind == "" {
		return exit.Usagef("the resource type must be one of %s, not %q", strings.Join(statKinds, ", "), args[0])
	}
	if err := command.CheckWindow(f.window); err != nil {
		return err
	}
	var err error
	if f.subject, err = parseSubject(strings.Join(args[1:], ""), g.Namespace); err != nil {
		return err
	}
	name := f.subject.Likely()
	f.request = adminpb.StatRequest{
		Kind: kind, Namespace: name.Namespace, Name: name.Name, In: string(f.subject.Cluster), WindowMs: f.window.Milliseconds(),
	}
	return nil
}

// read returns the rows of the subject.
func (f *statFlags) read(ctx context.Context, cp command.Client, p *terminal.Printer) ([]statDoc, error) {
	return rowsOf(ctx, cp, f.subject, f.request.Kind == "workload", func(name clientname.Name) ([]statDoc, error) {
		f.request.Namespace, f.request.Name = name.Namespace, name.Name
		return readStats(ctx, cp, &f.request, p)
	})
}

func newStat(g *command.Globals) *cobra.Command {
	var flags statFlags
	var watch, why bool
	c := &cobra.Command{
		Use:   "stat service|workload|cluster|route|gateway [NAME]",
		Short: "Show request rate, success rate and latency",
		Long: `Shows traffic in the last minute, with one row per cluster. -n limits the output to one namespace.
As in kubectl, you can write svc for service, deploy for workload, and TYPE/NAME.

Each request counts once: at the client's sidecar if the client is in this cluster, otherwise at the
server's sidecar. If another cluster's clients saw a different outcome than the server, the table
shows their count. SUCCESS is the share that neither failed nor was denied. ATTEMPTS includes
retries. A TCP connection is counted when it closes.

Latency is measured at the server, so it excludes network time. If the server reports no latency,
the client's measurement is used. -o wide adds the p99 latency that this cluster's clients saw, and
the share of 4xx responses that its proxies counted.

RPS is the current request rate. It ignores any part of the window before traffic began, and is 0
once traffic stops. With --window 3m or more, RPS is instead the mean over the window. A row without
a cluster counts requests to external services and requests that found no endpoint. "-" means
unknown, not 0. "stale" means that no report arrived for several seconds.

OPEN counts the TCP connections, WebSockets and streams that are open now; a new one appears within
30 seconds. BYTES/S covers TCP connections, in both directions. INTERRUPTED counts the sessions
that the mesh cut, and lowers SUCCESS. These columns appear only if they have values.

DENIED appears when the mesh has denied calls: by a policy, by a rate limit, or because mTLS failed.
A second table then names the clients and the policies. A third lists what dry-run policies would
have denied; those calls were served.

With --why, 'isthmus stat service NAME' adds two tables: the service's failures by cause, cluster
and version, and its outbound calls. A failing call is followed by the failing calls of the service
that it reaches. Other clusters report causes only with an ObserverGrant, and for the default window.

'isthmus stat route' shows each route of the VirtualService NAME, as counted by clients in this
cluster. Requests that match no route are omitted.

'isthmus stat gateway' shows connections from other clusters through the east-west gateways. REFUSED
counts connections that found no endpoint. The row without a name counts connections with an unknown
SNI name. Bytes are counted only when a connection closes. Connections are long-lived, so use
--window 1h to see them.`,
		Example: `  isthmus --context east stat cluster
  isthmus --context east stat service reviews -n shop --window 5m
  isthmus --context east stat service reviews -n shop --why`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			if err := flags.parse(g, args); err != nil {
				return err
			}
			if why && (flags.request.Kind != "service" || flags.request.Name == "" || flags.request.Namespace == "") {
				return exit.Usagef("--why needs one service and its namespace: isthmus stat service NAME -n NAMESPACE --why")
			}
			return again(c.Context(), g, watch, func(ctx context.Context, cp command.Client) error {
				docs, err := flags.read(ctx, cp, &g.Printer)
				if err != nil {
					return err
				}
				// A VirtualService has rows only while it has traffic.
				if r := &flags.request; len(docs) == 0 && !watch && r.Kind != "route" {
					if err := checkName(ctx, cp, &g.Printer, flags.subject, r.Kind); err != nil {
						return err
					}
				}
				if why {
					return printWhy(ctx, &g.Printer, cp, &flags.request, docs)
				}
				return printStats(&g.Printer, docs)
			})
		},
	}
	flags.add(g, c, time.Minute)
	c.Flags().BoolVarP(&watch, "watch", "w", false, "refresh every 2 seconds until interrupted")
	c.Flags().BoolVar(&why, "why", false, "add the service's failures by cause, and its outbound calls")
	return g.Dated(c)
}

// countsCome is how often there are new counts.
const countsCome = 2 * time.Second

// again calls fn, once or as often as there are new counts.
func again(ctx context.Context, g *command.Globals, watch bool, fn func(context.Context, command.Client) error) error {
	if !watch {
		return command.WithClient(ctx, g, fn)
	}
	return command.Connected(ctx, g, func(ctx context.Context, cp command.Client) error {
		ticks := time.NewTicker(countsCome)
		defer ticks.Stop()
		for {
			limited, cancel := context.WithTimeout(ctx, g.Timeout)
			err := fn(limited, cp)
			cancel()
			if err != nil {
				return err
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-ticks.C:
			}
		}
	})
}

func readStats(ctx context.Context, cp command.Client, request *adminpb.StatRequest, p *terminal.Printer) ([]statDoc, error) {
	r, err := cp.Mesh.Stat(ctx, request)
	if err != nil {
		return nil, err
	}
	warnPartial(p, r.GetWarning())
	docs := []statDoc{}
	for _, s := range r.GetStats() {
		docs = append(docs, docOfStat(request.GetKind(), s, float64(r.GetSpanMs())/1000))
	}
	return docs, nil
}

func docOfStat(kind string, s *adminpb.Stat, seconds float64) statDoc {
	doc := statDoc{Kind: kind, Name: s.GetName(), Namespace: s.GetNamespace(), Cluster: terminal.Optional(s.GetCluster()), WindowSeconds: seconds, State: s.GetState(), Object: s.GetObject(), Rule: s.GetRule()}
	if s.GetCalls() == nil {
		return doc
	}
	calls := adminjson.CallsOfStat(s)
	doc.Requests, doc.Errors, doc.Attempts, doc.AgeSeconds = &calls.Number, &calls.Errors, &calls.Attempts, &s.AgeSeconds
	if kind == "route" || kind == "gateway" {
		doc.Attempts = nil // of these nobody counts them
		if s.GetDenials() != nil {
			doc.deniedDoc = docOfDenials(s.GetDenials())
		}
	} else {
		doc.deniedDoc, doc.sessionsDoc = docOfDenials(s.GetDenials()), docOfSessions(&calls)
	}
	if p := s.GetPassed(); p != nil {
		doc.Connections = &connectionsDoc{p.Open, p.GetOpened(), calls.Number - calls.Errors, calls.Errors, p.GetSent(), p.GetReceived()}
	}
	if seconds > 0 {
		doc.RPS = new(calls.PerSecond())
	}
	took := calls.Latency()
	doc.P50Ms, doc.P95Ms, doc.P99Ms = took.Quantile(0.50), took.Quantile(0.95), took.Quantile(0.99)
	doc.SuccessRate, doc.Rate4xx, doc.ClientP99Ms, doc.health = calls.SuccessRate(), calls.Rate4xx(), calls.Waited.Quantile(0.99), calls.State()
	switch {
	case s.GetByCallers() && s.GetByServers():
		doc.CountedBy = new("both")
	case s.GetByCallers():
		doc.CountedBy = new("callers")
	case kind == "gateway":
		doc.CountedBy = new("gateways")
	default:
		doc.CountedBy = new("servers")
	}
	return doc
}

func printStats(p *terminal.Printer, docs []statDoc) error { return p.Print(statView(docs)) }

func statView(docs []statDoc) terminal.View {
	names := terminal.Map(docs, func(d statDoc) string { return strings.TrimSuffix(d.Kind+"/"+d.Name+"/"+d.Rule, "/") })
	return terminal.View{Doc: terminal.NewList("StatList", docs), Names: slices.Compact(names), Text: func(p *terminal.Printer) {
		statGrid(docs, p.Format == terminal.Wide).Print(p, "no traffic and no services")
		printDenials(p, docs, func(d statDoc) (string, deniedDoc) {
			return path(d.Cluster, terminal.Optional(d.Namespace), &d.Name), d.deniedDoc
		})
	}}
}

// gatewayGrid is about connections.
func gatewayGrid(docs []statDoc) *terminal.Grid {
	grid := terminal.NewGrid("NAMESPACE", "NAME", "OPEN NOW", "OPENED", "CLOSED", "REFUSED", "BYTES SENT", "BYTES RECEIVED", "STATE")
	for _, d := range docs {
		n := func(v uint64) terminal.Cell { return terminal.Cell{Text: strconv.FormatUint(v, 10)} }
		open := terminal.Cell{Text: "-"}
		if d.Connections.Open != nil {
			open = n(*d.Connections.Open)
		}
		refused := n(d.Connections.Refused)
		if d.Connections.Refused > 0 {
			refused.Color = terminal.Red
		}
		grid.Cells(terminal.Cell{Text: d.Namespace}, terminal.Cell{Text: d.Name}, open, n(d.Connections.Opened), n(d.Connections.Ended), refused, n(d.Connections.Sent), n(d.Connections.Received), freshness(d))
	}
	return grid
}

func freshness(d statDoc) terminal.Cell {
	if d.State == "stale" {
		return terminal.Cell{Text: "stale, last seen " + terminal.Ago(*d.AgeSeconds) + " ago", Color: terminal.Yellow}
	}
	return terminal.Cell{Text: d.State}
}

func statGrid(docs []statDoc, wide bool) *terminal.Grid {
	if len(docs) > 0 && docs[0].Connections != nil {
		return gatewayGrid(docs)
	}
	header := []string{"NAMESPACE", "NAME", "CLUSTER", "REQUESTS", "RPS", "SUCCESS", "ATTEMPTS", "P50", "P95", "P99", "STATE"}
	if wide {
		header = append(header, "ERRORS", "COUNTED BY", "4XX", "CLIENT P99")
	}
	var sessions sessionColumns
	for _, d := range docs {
		sessions.note(d.sessionsDoc, d.P99Ms)
	}
	header = sessions.header(header, 7, 10)
	denied := anyDenied(docs)
	if denied {
		header = slices.Insert(header, 6, "DENIED")
	}
	ruled := slices.ContainsFunc(docs, func(d statDoc) bool { return d.Rule != "" })
	if ruled {
		header = slices.Insert(header, 2, "RULE")
	}
	grid := terminal.NewGrid(header...).Optional("P95", "ATTEMPTS", "P50")
	for _, d := range docs {
		rate, color := "", terminal.Plain
		if d.SuccessRate != nil {
			rate = terminal.Percent(math.Floor(10_000**d.SuccessRate) / 10_000) // 100 % is said of nothing less
			color = map[health.State]terminal.Color{health.Failing: terminal.Red, health.Denying: terminal.Red, health.Degraded: terminal.Yellow}[d.health]
		}
		row := []terminal.Cell{{Text: d.Namespace}, {Text: d.Name}, {Text: terminal.OrNone(d.Cluster, "%s")}, {Text: terminal.OrNone(d.Requests, "%d")}, {Text: terminal.OrNone(d.RPS, "%.1f")},
			{Text: rate, Color: color}, {Text: terminal.OrNone(d.Attempts, "%d")}, {Text: milliseconds(d.P50Ms)}, {Text: milliseconds(d.P95Ms)}, {Text: milliseconds(d.P99Ms)}, freshness(d)}
		row = sessions.cells(row, 7, 10, d.sessionsDoc)
		if denied {
			row = slices.Insert(row, 6, d.cell())
		}
		if ruled {
			row = slices.Insert(row, 2, terminal.Cell{Text: d.Rule})
		}
		if wide {
			row = append(row, terminal.Cell{Text: terminal.OrNone(d.Errors, "%d")}, terminal.Cell{Text: terminal.OrNone(d.CountedBy, "%s")})
			row = append(row, terminal.Cell{}, terminal.Cell{Text: milliseconds(d.ClientP99Ms)})
			if d.Rate4xx != nil {
				row[len(row)-2].Text = terminal.Percent(*d.Rate4xx)
			}
		}
		grid.Cells(row...)
	}
	return grid
}

func milliseconds(ms *float64) string {
	switch {
	case ms == nil:
		return ""
	case *ms < 10:
		return fmt.Sprintf("%.1fms", *ms)
	case *ms < 10_000:
		return fmt.Sprintf("%.0fms", *ms)
	}
	return fmt.Sprintf("%.0fs", *ms/1000)
}

// statNames completes what has been or could be called.
func statNames(ctx context.Context, g *command.Globals, args []string) (names []string) {
	flags := statFlags{window: time.Minute}
	if len(args) != 1 || g.Complete() != nil || flags.parse(g, args) != nil {
		return nil
	}
	_ = command.WithClient(ctx, g, func(ctx context.Context, cp command.Client) error { // without a control plane there is nothing to complete
		docs, err := readStats(ctx, cp, &flags.request, &g.Printer)
		for _, d := range docs {
			names = append(names, d.Name)
		}
		return err
	})
	slices.Sort(names)
	return slices.Compact(names)
}
