package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/traffic"
)

// tapDoc is one call, a line each. Unknown is null.
type tapDoc struct {
	StartTime string `json:"startTime"`
	// SeenBy is the end whose proxy tells: caller or server. A call to another cluster may have a line of each.
	SeenBy      string         `json:"seenBy"`
	Source      sourceDoc      `json:"source"`
	Destination destinationDoc `json:"destination"`
	Protocol    string         `json:"protocol"`
	Method      *string        `json:"method"`
	Path        *string        `json:"path"`
	Status      *uint32        `json:"status"`
	GRPCStatus  *string        `json:"grpcStatus"`
	DurationMs  float64        `json:"durationMs"`
	Flags       *string        `json:"flags"`
	TraceID     *string        `json:"traceId"`
}

// tapFlags say which calls to show.
type tapFlags struct {
	from, to, path, method, status, least string
	query                                 bool
	most, count                           int
}

func newTap(g *command.Globals) *cobra.Command {
	var flags tapFlags
	c := &cobra.Command{
		Use:   "tap [NAME]",
		Short: "Stream live requests",
		Long: `Prints one line per completed request until interrupted. NAME selects requests from or to one
client or service, and -n selects one namespace. A pod's name selects its whole workload. The control
plane must run with --allow-tap. Proxies report requests only while this command runs.

The client's sidecar reports a request. Another cluster that serves it may also report the client,
server, time and result, and more only with an ObserverGrant for "traces".

Above --max-rps, the command shows a sample. It never shows headers.`,
		Example: `  isthmus --cluster east tap reviews -n shop
  isthmus --cluster east tap --to reviews --status 5xx --count 10 -o json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			request, err := flags.request(g.Namespace, args)
			if err != nil {
				return err
			}
			if f := g.Printer.Format; f == terminal.YAML || f == terminal.Name {
				return exit.Usagef("tap prints one line per request; use -o json or table")
			}
			return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				f := request.GetFilter()
				for _, s := range []*tappb.Subject{f.GetEither(), f.GetFrom(), f.GetTo()} {
					if err := resolveSubject(ctx, cp, s, s == f.GetFrom()); err != nil {
						return err
					}
				}
				return printCalls(ctx, g, cp, request, flags.count)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&flags.from, "from", "", "show only requests from this "+command.ClientUsage)
	f.StringVar(&flags.to, "to", "", "show only requests to this service, workload or application")
	f.StringVar(&flags.path, "path", "", "show only requests with this path prefix")
	f.StringVar(&flags.method, "method", "", "show only requests with this HTTP method")
	f.StringVar(&flags.status, "status", "", "show only requests with this status: 404, 5xx or '>=400'")
	f.StringVar(&flags.least, "min", "", "show only requests that took at least this long, such as 500ms")
	f.BoolVar(&flags.query, "query", false, "include query strings")
	f.IntVar(&flags.most, "max-rps", tappb.DefaultMost, "maximum requests per second to show, across all proxies")
	f.IntVar(&flags.count, "count", 0, "exit after this many requests; 0 means no limit")
	return c
}

func (f *tapFlags) request(namespace string, args []string) (*adminpb.TapRequest, error) {
	if f.most < 1 || f.most > 1000 {
		return nil, exit.Usagef("--max-rps %d must be between 1 and 1000", f.most)
	}
	if f.count < 0 {
		return nil, exit.Usagef("--count %d is negative", f.count)
	}
	for _, name := range append(args, f.from, f.to) {
		if _, err := parseSubject(name, ""); err != nil {
			return nil, err
		}
	}
	filter, err := adminrpc.ParseTapFilter(f.from, f.to, f.path, f.method, f.status, f.least)
	filter.Query = f.query
	if len(args) > 0 {
		filter.Either = adminrpc.ParseTapSubject(args[0], namespace)
	} else if namespace != "" {
		filter.Either = &tappb.Subject{Namespace: namespace}
	}
	return &adminpb.TapRequest{Filter: filter, Most: uint32(f.most)}, hint.Code(err, exit.CodeUsage)
}

// saidEvery is how often it is said how many calls were left out.
const saidEvery = 10 * time.Second

// printCalls prints calls until ctx ends, or there were count of them.
func printCalls(ctx context.Context, g *command.Globals, cp command.Client, request *adminpb.TapRequest, count int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := cp.Mesh.Tap(ctx, request)
	if err != nil {
		return rpcerror.Error(err)
	}
	var shown, matched, said uint64
	shares, last := map[string]uint32{}, time.Now() // by cluster
	omitted := func() {
		if matched > shown && matched-shown > said {
			said, last = matched-shown, time.Now()
			share := slices.Min(append(slices.Collect(maps.Values(shares)), traffic.WholeShare))
			g.Printer.Progressf("about %d requests omitted: the rate exceeds %d per second, and some proxies sample only %s",
				said, request.GetMost(), terminal.Percent(float64(share)/traffic.WholeShare))
		}
	}
	defer omitted()
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return rpcerror.Error(err)
		}
		if r.GetSilent() != "" {
			g.Printer.Progressf("cluster %s does not report requests: %s", terminal.Clean(r.GetCluster()), terminal.Clean(r.GetSilent()))
		}
		matched += r.GetTold().GetMatched()
		if s := r.GetTold().GetShare(); s > 0 {
			shares[r.GetCluster()] = s
		}
		for _, c := range r.GetTold().GetCalls() {
			if err := printCall(&g.Printer, c); err != nil {
				return err
			}
			if shown++; count > 0 && shown == uint64(count) {
				return nil
			}
		}
		if time.Since(last) > saidEvery {
			omitted()
		}
	}
}

func printCall(p *terminal.Printer, c *tappb.Call) error {
	doc := docOfCall(c)
	if p.Format == terminal.JSON {
		return p.JSONLine(doc)
	}
	start := time.UnixMicro(c.GetStartUnixUs())
	party := func(p *tappb.Party) string {
		if p.GetWorkload() == "" && p.GetCluster() == "" {
			return "-"
		}
		name := p.GetWorkload()
		if name == "" {
			name = "?"
		}
		return name + "." + p.GetNamespace() + "@" + p.GetCluster()
	}
	request := strings.TrimSpace(c.GetMethod() + " " + c.GetPath())
	if request == "" {
		request = "-"
	}
	state, color := "-", terminal.Plain
	if doc.Status != nil {
		state = fmt.Sprint(*doc.Status)
	}
	if doc.GRPCStatus != nil {
		state += "/" + *doc.GRPCStatus
	}
	if c.GetCode() >= 500 || c.GetFlags() != "" {
		color = terminal.Red
	}
	p.Printf("%s %s > %s %s %s %s %s %s %s\n", start.Local().Format("15:04:05.000"), terminal.Clean(party(c.GetSource())), terminal.Clean(cmp.Or(c.GetService(), "-")),
		terminal.Clean(party(c.GetDestination())), terminal.Clean(request), p.Paint(color, terminal.Clean(state)), milliseconds(&doc.DurationMs), terminal.Clean(cmp.Or(c.GetFlags(), "-")), doc.SeenBy)
	return nil
}

func docOfCall(c *tappb.Call) tapDoc {
	from, to := c.GetSource(), c.GetDestination()
	doc := tapDoc{
		StartTime: time.UnixMicro(c.GetStartUnixUs()).UTC().Format("2006-01-02T15:04:05.000Z"), SeenBy: "caller",
		Source:      sourceDoc{terminal.Optional(from.GetCluster()), terminal.Optional(from.GetNamespace()), terminal.Optional(from.GetWorkload()), terminal.Optional(from.GetPrincipal())},
		Destination: destinationDoc{terminal.Optional(to.GetCluster()), terminal.Optional(to.GetNamespace()), terminal.Optional(c.GetService()), terminal.Optional(to.GetWorkload())},
		Protocol:    c.GetProtocol(), Method: terminal.Optional(c.GetMethod()), Path: terminal.Optional(c.GetPath()), GRPCStatus: terminal.Optional(c.GetGrpc()),
		DurationMs: math.Round(float64(c.GetMicroseconds())) / 1000, Flags: terminal.Optional(c.GetFlags()), TraceID: terminal.Optional(c.GetTraceId()),
	}
	if c.GetServer() {
		doc.SeenBy = "server"
	}
	if c.GetCode() > 0 {
		doc.Status = new(c.GetCode())
	}
	return doc
}
