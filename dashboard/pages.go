package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/dashboard/view"
	"isthmus.dev/isthmus/mesh"
)

// clients of the admin API.
type clients struct {
	federation adminrpc.FederationClient
	mesh       adminrpc.MeshClient
	config     adminrpc.ConfigClient
	trust      adminrpc.TrustClient
	finder     *finder
	writes     bool                     // pages may change something
	conn       grpc.ClientConnInterface // of the clients above
	target     []string                 // see Config
}

// clientsOf ask about a time; zero: now.
func clientsOf(conn grpc.ClientConnInterface, at time.Time) clients {
	conn = adminrpc.AsOf(conn, at)
	return clients{adminrpc.NewFederationClient(conn), adminrpc.NewMeshClient(conn), adminrpc.NewConfigClient(conn), adminrpc.NewTrustClient(conn), &finder{}, false, conn, nil}
}

// within returns clients that see only some namespaces.
func (c clients) within(s scope.Scope) clients {
	if s.IsAll() {
		return c
	}
	out := clientsOf(scope.Conn(c.conn, s), time.Time{}) // with an empty search index of their own
	out.writes, out.target = c.writes, c.target
	return out
}

// ask is a page, and what of it is looked at.
type ask struct {
	page, namespace, name string      // of a trace its ID is in namespace
	query                 string      // encoded, in a fixed order
	at                    int64       // the time that it is about, in seconds since 1970; 0: now
	scope                 scope.Scope // the namespaces that it may show; set by findFor
	readOnly              bool        // of the status page: the viewer may not write
}

// said is the query taken apart.
func (a ask) said() url.Values {
	q, _ := url.ParseQuery(a.query) // find has encoded it
	return q
}

// then is the time that the page is about; zero: now.
func (a ask) then() time.Time {
	if a.at == 0 {
		return time.Time{}
	}
	return time.Unix(a.at, 0)
}

// pages are what each asks.
var pages = map[string]func(context.Context, clients, ask) (any, error){
	"status": readStatus,
	"services": func(ctx context.Context, c clients, a ask) (any, error) {
		all, err := readServices(ctx, c, a, &adminpb.ListServicesRequest{})
		return all.Listed(), err
	},
	"problems": readProblems,
	"ingress":  readIngress,
	"service":  readService,
	"shares":   readShares,
	"map":      readMap,
	"matrix":   readMatrix,
	"graph":    readGraph,
	"findings": readFindings,
	"proxies":  readProxies,
	"trust":    readTrust,
	"explain":  readExplanation,
	"whatif":   readForecast,
	"losses":   readLosses,
	"events":   readEvents,
	"traces":   readTraces,
	"trace":    readTrace,
	"changes":  readChanges,

	serviceChangesPage: readServiceChanges,

	"routes": readRoutes,
	"route":  readRoute,
	"draft":  readDraft,

	"access":    readAccess,
	"workloads": readWorkloads,
	"workload":  readObject,
	"gateways":  readGateways,
	"object":    readObject,

	"charts":     readCharts,
	"query":      readQuery,
	"metrics":    readMetrics,
	"search":     readSearch,
	"federation": readFederation,
	"members":    readMembers,
	"target":     readTarget,
}

// asked are the pages to which a question belongs.
var asked = map[string]bool{"explain": true, "whatif": true, "map": true, "graph": true, "charts": true, "query": true, "search": true, "changes": true, "draft": true}

// longestQuery bounds a question, in bytes.
const longestQuery = 8 << 10

// find reads what is asked for: PAGE, service/NAMESPACE/NAME or trace/ID, some with ?QUERY.
func find(text string) (ask, error) {
	path, query, _ := strings.Cut(text, "?")
	page, rest, _ := strings.Cut(path, "/")
	namespace, name, _ := strings.Cut(rest, "/")
	a := ask{page: page, namespace: namespace, name: name}
	said, err := url.ParseQuery(query)
	if err != nil {
		return ask{}, status.Error(codes.InvalidArgument, err.Error())
	}
	if text := said.Get("at"); text != "" {
		at, err := time.Parse(time.RFC3339, text)
		if err != nil || at.Unix() <= 0 {
			return ask{}, status.Errorf(codes.InvalidArgument, "invalid time %q: use RFC 3339, such as 2006-01-02T15:04:05Z", text)
		}
		a.at = at.Unix()
		said.Del("at")
	}
	if asked[page] {
		a.query = said.Encode()
	}
	service := page == "service" || page == "shares" || page == "access" || page == serviceChangesPage
	switch detail := service || page == "route" || page == "draft" || page == "workload" || page == "object"; {
	case pages[page] == nil, !detail && page != "trace" && rest != "":
		return ask{}, status.Error(codes.NotFound, "page not found")
	case detail && (!mesh.IsLabel(namespace) || name == "" || service && !mesh.IsLabel(name)):
		return ask{}, status.Errorf(codes.InvalidArgument, "invalid %s path: use %s/NAMESPACE/NAME", page, page)
	case len(a.query) > longestQuery:
		return ask{}, status.Errorf(codes.InvalidArgument, "the query string has %d bytes; the limit is %d", len(a.query), longestQuery)
	}
	return a, nil
}

func readStatus(ctx context.Context, c clients, _ ask) (any, error) {
	s, err := c.federation.Status(ctx, &adminpb.StatusRequest{})
	if err != nil {
		return nil, err
	}
	o := s.GetObserving()
	out := view.Standing{
		Cluster: s.GetCluster(), Federation: s.GetFederation(), Role: s.GetRole(), Region: s.GetRegion(), Ready: s.GetReady(),
		Version: s.GetVersion(), Writes: c.writes,
		Asked: o.GetClusters(), PeriodSeconds: float64(o.GetPeriodMs()) / 1000, BytesPerSecond: math.Round(o.GetBytesPerSecond()),
	}
	past, err := c.mesh.Past(ctx, &adminpb.PastRequest{})
	if status.Code(err) == codes.Unimplemented {
		return out, nil // it keeps no history
	} else if err != nil {
		return nil, err
	}
	events, err := eventsOf(ctx, c, &adminpb.EventsRequest{Type: "Warning"})
	out.Past = view.PastOf(past, events)
	return out, err
}

// readServices asks for those that are wanted.
func readServices(ctx context.Context, c clients, a ask, of *adminpb.ListServicesRequest) (view.Services, error) {
	list, err := c.mesh.ListServices(ctx, of)
	if err != nil {
		return view.Services{}, err
	}
	calls, err := c.mesh.Stat(ctx, &adminpb.StatRequest{Kind: "service", Namespace: of.GetNamespace(), Name: of.GetName(), In: of.GetIn()})
	all := view.ServicesOf(list, calls)
	if err != nil || !slices.ContainsFunc(all.Items, func(s view.Service) bool { return s.Health == view.Idle }) {
		return all, err
	}
	events, err := eventsUntil(ctx, c, a, &adminpb.EventsRequest{Namespace: of.GetNamespace(), Name: of.GetName()})
	markCrashed(all, events)
	return all, err
}

// markCrashed turns idle into down where a service has no instances because the last one crashed.
func markCrashed(all view.Services, events []*adminpb.Event) {
	crashed := map[string]bool{}
	for _, e := range events { // the oldest first
		if reason := e.GetReason(); reason == "Crashed" || reason == "HasEndpoints" || reason == "Deleted" {
			crashed[e.GetObject()] = reason == "Crashed"
		}
	}
	for i, s := range all.Items {
		if s.Health == view.Idle && crashed["Service "+s.Namespace+"/"+s.Name] {
			all.Items[i].Health = view.Down
			for j := range s.Places {
				s.Places[j].Health = view.Down
			}
		}
	}
}

// eventsUntil omits the events after the time that a page shows.
// until: 10, because a control plane of 0.8.0 ignores the time
func eventsUntil(ctx context.Context, c clients, a ask, request *adminpb.EventsRequest) ([]*adminpb.Event, error) {
	events, err := eventsOf(ctx, c, request)
	return slices.DeleteFunc(events, func(e *adminpb.Event) bool { return a.at != 0 && e.GetLastUnixMs() > a.then().UnixMilli() }), err
}

func readService(ctx context.Context, c clients, a ask) (any, error) {
	all, err := readServices(ctx, c, a, &adminpb.ListServicesRequest{Namespace: a.namespace, Name: a.name})
	if err != nil {
		return nil, err
	}
	edges, err := adminrpc.Whole(c.mesh.Edges(ctx, &adminpb.EdgesRequest{Namespace: a.namespace, Name: a.name}))
	if err != nil {
		return nil, err
	}
	events, err := eventsUntil(ctx, c, a, &adminpb.EventsRequest{Namespace: a.namespace, Name: a.name})
	if err != nil {
		return nil, err
	}
	detail := view.DetailOf(all, a.namespace, a.name, edges, events)
	if detail == nil {
		return nil, status.Errorf(codes.NotFound, "service %s/%s not found", a.namespace, a.name)
	}
	why, err := c.mesh.Stat(ctx, &adminpb.StatRequest{Kind: "service", Namespace: a.namespace, Name: a.name, Why: true})
	detail.SetDiagnosis(why.GetDiagnosis())
	return detail, err
}

func readFindings(ctx context.Context, c clients, _ ask) (any, error) {
	found, err := c.config.Analyze(ctx, &adminpb.AnalyzeRequest{})
	if err != nil {
		return nil, err
	}
	checks, err := c.mesh.Check(ctx, &adminpb.CheckRequest{})
	return view.FindingsOf(found, checks), err
}

func readProxies(ctx context.Context, c clients, _ ask) (any, error) {
	r, err := c.mesh.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{})
	return view.ProxiesOf(r), err
}

func readTrust(ctx context.Context, c clients, a ask) (any, error) {
	r, err := c.trust.TrustStatus(ctx, &adminpb.TrustStatusRequest{})
	out := view.TrustOf(r, fmt.Sprintf("%d.%d", r.GetTerm(), r.GetSeq()))
	if a.at != 0 {
		out.Ageless()
	}
	return out, err
}

// readLosses finds what could be lost.
func readLosses(ctx context.Context, c clients, _ ask) (any, error) {
	members, err := c.federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
	if err != nil {
		return nil, err
	}
	services, err := c.mesh.ListServices(ctx, &adminpb.ListServicesRequest{})
	return view.LossesOf(members, services), err
}

func readEvents(ctx context.Context, c clients, a ask) (any, error) {
	all, err := eventsUntil(ctx, c, a, &adminpb.EventsRequest{})
	return view.EventsOf(all), err
}

// eventsOf are those that the control plane remembers, the oldest first.
func eventsOf(ctx context.Context, c clients, request *adminpb.EventsRequest) (all []*adminpb.Event, err error) {
	stream, err := c.mesh.Events(ctx, request)
	if err != nil {
		return nil, err
	}
	for {
		e, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
}

// mostTraces are shown.
const mostTraces = 200

func readTraces(ctx context.Context, c clients, _ ask) (any, error) {
	r, err := c.mesh.ListTraces(ctx, &adminpb.ListTracesRequest{Limit: mostTraces})
	return view.TracesOf(r), err
}

func readTrace(ctx context.Context, c clients, a ask) (any, error) {
	r, err := c.mesh.GetTrace(ctx, &adminpb.GetTraceRequest{Id: a.namespace}, adminrpc.Undated{})
	if err != nil {
		return nil, err
	}
	path := view.PathOf(r)
	if path == nil {
		return nil, status.Error(codes.NotFound, "trace not found in any reachable cluster")
	}
	return path, nil
}

// readChanges compares two moments: from, and the one that the page is about.
func readChanges(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	request := &adminpb.CompareRequest{}
	if a.at != 0 {
		request.ToUnixMs = a.then().UnixMilli()
	}
	from, err := adminrpc.ParseAsOf(cmp.Or(q.Get("from"), "10m"), cmp.Or(a.then(), time.Now()))
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	past, err := c.mesh.Past(ctx, &adminpb.PastRequest{}, adminrpc.Undated{})
	if err != nil {
		return nil, err
	}
	// What was before the first moment nobody knows: then it is compared with that one.
	request.FromUnixMs = max(from.UnixMilli(), past.GetFromUnixMs())
	r, err := c.mesh.Compare(ctx, request)
	return view.ChangesOf(r, request), err
}
