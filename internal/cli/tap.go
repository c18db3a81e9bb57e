package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/api/tap"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint/wire"
	"isthmus.dev/isthmus/internal/output"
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
	from, to, path, method, status string
	query                          bool
	most, count                    int
}

func newTap(g *Globals) *cobra.Command {
	var flags tapFlags
	c := &cobra.Command{
		Use:   "tap [NAME]",
		Short: "Stream live requests",
		Long: `Prints one line per completed request until interrupted. NAME selects requests from or to one
workload, application or service, and -n selects one namespace. --from and --to accept NAME or
NAME.NAMESPACE. The control plane must run with --allow-tap. Proxies report requests only while this
command runs.

A request within a cluster is reported by the client's sidecar. For a cross-cluster request, the
server's cluster may also report the client, server, time and result. The server's cluster reports
further details, such as the path, only if an ObserverGrant in that cluster grants "traces" to this
cluster.

Above --max-rps, the command shows a sample of the requests and reports how many it omitted. Headers
are never shown. Query strings can contain secrets and are shown only with --query.`,
		Example: `  isthmus --cluster east tap reviews -n shop
  isthmus --cluster east tap --to reviews --status 5xx --count 10 -o json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			request, err := flags.request(g.Namespace, args)
			if err != nil {
				return err
			}
			if f := g.Printer.Format; f == output.YAML || f == output.Name {
				return exit.Usagef("tap prints one line per request; use -o json or table")
			}
			return g.connected(c.Context(), func(ctx context.Context, cp client) error { return g.tap(ctx, cp, request, flags.count) })
		},
	}
	f := c.Flags()
	f.StringVar(&flags.from, "from", "", "show only requests from this workload or application")
	f.StringVar(&flags.to, "to", "", "show only requests to this service, workload or application")
	f.StringVar(&flags.path, "path", "", "show only requests with this path prefix")
	f.StringVar(&flags.method, "method", "", "show only requests with this HTTP method")
	f.StringVar(&flags.status, "status", "", "show only requests with this status: 404, 5xx or '>=400'")
	f.BoolVar(&flags.query, "query", false, "include query strings")
	f.IntVar(&flags.most, "max-rps", usualMost, "maximum requests per second to show, across all proxies")
	f.IntVar(&flags.count, "count", 0, "exit after this many requests; 0 means no limit")
	return c
}

// usualMost is how many calls a second are shown where nobody says otherwise.
const usualMost = 100

// TapRequest asks for calls as the flags of isthmus tap do.
func TapRequest(from, to, path, method, status string) (*admin.TapRequest, error) {
	return (&tapFlags{from: from, to: to, path: path, method: method, status: status, most: usualMost}).request("", nil)
}

func (f *tapFlags) request(namespace string, args []string) (*admin.TapRequest, error) {
	if f.most < 1 || f.most > 1000 {
		return nil, exit.Usagef("--max-rps %d must be between 1 and 1000", f.most)
	}
	if f.count < 0 {
		return nil, exit.Usagef("--count %d is negative", f.count)
	}
	filter := &tap.Filter{From: tapSubject(f.from, ""), To: tapSubject(f.to, ""), Path: f.path, Method: f.method, Query: f.query}
	if len(args) > 0 {
		filter.Either = tapSubject(args[0], namespace)
	} else if namespace != "" {
		filter.Either = &tap.Subject{Namespace: namespace}
	}
	var err error
	filter.LeastStatus, filter.MostStatus, err = statuses(f.status)
	return &admin.TapRequest{Filter: filter, Most: uint32(f.most)}, err
}

// tapSubject reads NAME or NAME.NAMESPACE; the latter where no namespace is given. A whole host is a name.
func tapSubject(text, namespace string) *tap.Subject {
	if text == "" {
		return nil
	}
	if name, of, ok := strings.Cut(text, "."); ok && namespace == "" && !strings.Contains(of, ".") {
		return &tap.Subject{Name: name, Namespace: of}
	}
	return &tap.Subject{Name: text, Namespace: namespace}
}

// statuses reads 404, 5xx or >=400; most 0 is no bound.
func statuses(text string) (least, most uint32, err error) {
	if text == "" {
		return 0, 0, nil
	}
	number := func(s string) uint32 {
		n, fail := strconv.ParseUint(s, 10, 16)
		if fail != nil || n < 100 || n > 599 {
			err = exit.Usagef("--status %q is not a status such as 404, 5xx or '>=400'", text)
		}
		return uint32(n)
	}
	if class, ok := strings.CutSuffix(strings.ToLower(text), "xx"); ok {
		least = number(class + "00")
		return least, least + 99, err
	}
	if s, ok := strings.CutPrefix(text, ">="); ok {
		return number(s), 0, err
	}
	least = number(text)
	return least, least, err
}

// saidEvery is how often it is said how many calls were left out.
const saidEvery = 10 * time.Second

// tap prints calls until ctx ends, or there were count of them.
func (g *Globals) tap(ctx context.Context, cp client, request *admin.TapRequest, count int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := cp.mesh.Tap(ctx, request)
	if err != nil {
		return wire.Error(err)
	}
	var shown, matched, said uint64
	shares, last := map[string]uint32{}, time.Now() // by cluster
	omitted := func() {
		if matched > shown && matched-shown > said {
			said, last = matched-shown, time.Now()
			share := slices.Min(append(slices.Collect(maps.Values(shares)), traffic.WholeShare))
			g.Printer.Progressf("about %d requests omitted: the rate exceeds %d per second, and some proxies sample only %s",
				said, request.GetMost(), hundredths(float64(share)/traffic.WholeShare))
		}
	}
	defer omitted()
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return wire.Error(err)
		}
		if r.GetSilent() != "" {
			g.Printer.Progressf("cluster %s does not report requests: %s", output.Clean(r.GetCluster()), output.Clean(r.GetSilent()))
		}
		matched += r.GetTold().GetMatched()
		if s := r.GetTold().GetShare(); s > 0 {
			shares[r.GetCluster()] = s
		}
		for _, c := range r.GetTold().GetCalls() {
			if err := g.printCall(c); err != nil {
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

func (g *Globals) printCall(c *tap.Call) error {
	doc := docOfCall(c)
	if g.Printer.Format == output.JSON {
		return g.Printer.JSONLine(doc)
	}
	start := time.UnixMicro(c.GetStartUnixUs())
	party := func(p *tap.Party) string {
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
	state, color := "-", output.Plain
	if doc.Status != nil {
		state = fmt.Sprint(*doc.Status)
	}
	if doc.GRPCStatus != nil {
		state += "/" + *doc.GRPCStatus
	}
	if c.GetCode() >= 500 || c.GetFlags() != "" {
		color = output.Red
	}
	g.Printer.Printf("%s %s > %s %s %s %s %s %s %s\n", start.Local().Format("15:04:05.000"), output.Clean(party(c.GetSource())), output.Clean(cmp.Or(c.GetService(), "-")),
		output.Clean(party(c.GetDestination())), output.Clean(request), g.Printer.Paint(color, output.Clean(state)), milliseconds(&doc.DurationMs), output.Clean(cmp.Or(c.GetFlags(), "-")), doc.SeenBy)
	return nil
}

func docOfCall(c *tap.Call) tapDoc {
	from, to := c.GetSource(), c.GetDestination()
	doc := tapDoc{
		StartTime: time.UnixMicro(c.GetStartUnixUs()).UTC().Format("2006-01-02T15:04:05.000Z"), SeenBy: "caller",
		Source:      sourceDoc{optional(from.GetCluster()), optional(from.GetNamespace()), optional(from.GetWorkload()), optional(from.GetPrincipal())},
		Destination: destinationDoc{optional(to.GetCluster()), optional(to.GetNamespace()), optional(c.GetService()), optional(to.GetWorkload())},
		Protocol:    c.GetProtocol(), Method: optional(c.GetMethod()), Path: optional(c.GetPath()), GRPCStatus: optional(c.GetGrpc()),
		DurationMs: math.Round(float64(c.GetMicroseconds())) / 1000, Flags: optional(c.GetFlags()), TraceID: optional(c.GetTraceId()),
	}
	if c.GetServer() {
		doc.SeenBy = "server"
	}
	if c.GetCode() > 0 {
		doc.Status = new(c.GetCode())
	}
	return doc
}
