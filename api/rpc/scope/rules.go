package scope

import (
	"cmp"
	"maps"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/tappb"
)

// methods are the RPCs that a restricted viewer may call.
var methods = map[string]bool{
	adminrpc.Federation_Status_FullMethodName:       true,
	adminrpc.Federation_ListClusters_FullMethodName: true,
	adminrpc.Trust_TrustStatus_FullMethodName:       true, // only the phase, for the banner
	adminrpc.Config_Get_FullMethodName:              true,
	adminrpc.Config_History_FullMethodName:          true,
	adminrpc.Config_Analyze_FullMethodName:          true,
	adminrpc.Config_Apply_FullMethodName:            true,
	adminrpc.Config_Delete_FullMethodName:           true,
	adminrpc.Config_Watch_FullMethodName:            true,
	adminrpc.Mesh_ExportService_FullMethodName:      true,
	adminrpc.Mesh_Authorize_FullMethodName:          true,
	adminrpc.Mesh_ListServices_FullMethodName:       true,
	adminrpc.Mesh_ListRoutes_FullMethodName:         true,
	adminrpc.Mesh_ProxyStatus_FullMethodName:        true,
	adminrpc.Mesh_Explain_FullMethodName:            true,
	adminrpc.Mesh_PreviewRoute_FullMethodName:       true,
	adminrpc.Mesh_Forecast_FullMethodName:           true,
	adminrpc.Mesh_ListShares_FullMethodName:         true,
	adminrpc.Mesh_Stat_FullMethodName:               true,
	adminrpc.Mesh_Edges_FullMethodName:              true,
	adminrpc.Mesh_ListTraces_FullMethodName:         true,
	adminrpc.Mesh_GetTrace_FullMethodName:           true,
	adminrpc.Mesh_Tap_FullMethodName:                true,
	adminrpc.Mesh_Query_FullMethodName:              true,
	adminrpc.Mesh_ListMetrics_FullMethodName:        true,
	adminrpc.Mesh_Events_FullMethodName:             true,
	adminrpc.Mesh_Check_FullMethodName:              true,
	adminrpc.Mesh_Past_FullMethodName:               true,
	adminrpc.Mesh_Compare_FullMethodName:            true,

	adminrpc.Drain_ServiceDrainStatus_FullMethodName: true,
	adminrpc.Drain_SetServiceDrained_FullMethodName:  true, // the caller writes the object

	adminrpc.Inspection_ServiceAccess_FullMethodName:      true,
	adminrpc.Inspection_ListWorkloads_FullMethodName:      true,
	adminrpc.Inspection_ListGatewayObjects_FullMethodName: true,
	adminrpc.Inspection_Describe_FullMethodName:           true,
	adminrpc.Inspection_ServiceChanges_FullMethodName:     true,
}

const v1 = "isthmus.admin.v1."

// rules lists the messages with text that a restricted viewer may receive.
var rules = map[protoreflect.FullName]rule{
	v1 + "StatusResponse":      {plain: "cluster federation role region version drained_clusters"},
	v1 + "Cluster":             {plain: "name role state region via"},
	v1 + "Catalogue":           {},
	v1 + "TrustStatusResponse": {plain: "phase"},
	v1 + "TrustRotation":       {},

	v1 + "Object":          {plain: "api_version kind namespace name json", prose: "status", keep: when(inNamespace[*adminpb.Object])},
	v1 + "ApplyResponse":   {plain: "outcomes"},
	v1 + "Finding":         {plain: "code level object path file", prose: "message fix", keep: when(keepFinding)},
	v1 + "Event":           {plain: "type reason object cluster", prose: "message", keep: when(keepEvent)},
	v1 + "Difference":      {plain: "kind name cluster", prose: "before after", keep: when(keepDifference)},
	v1 + "CompareResponse": {plain: "missing"},

	v1 + "GetResponse":           {keep: when(keepObjects)},
	v1 + "WatchEvent":            {keep: when(keepWatchEvent)},
	v1 + "Write":                 {plain: "kind namespace name json", keep: when(inNamespace[*adminpb.Write])},
	v1 + "ExportServiceResponse": {plain: "to"},
	v1 + "AuthorizeResponse":     {plain: "object path caller workload reason", keep: when(keepRuling)},

	v1 + "Service":         {plain: "name namespace host vip", prose: "owner", keep: when(inNamespace[*adminpb.Service])},
	v1 + "ServicePort":     {plain: "name protocol"},
	v1 + "ServiceCluster":  {plain: "name localities routing", prose: "unreachable"},
	v1 + "Route":           {plain: "object producer", prose: "host", keep: when(aboutObject[*adminpb.Route])},
	v1 + "RouteAcceptance": {plain: "cluster", prose: "reason"},
	v1 + "Proxy":           {plain: "instance kind version", prose: "nack", keep: when(keepProxy)},
	v1 + "ProxyType":       {plain: "version"},

	v1 + "Stat":   {plain: "namespace name cluster state rule", prose: "object", keep: when(keepStat)},
	v1 + "Edge":   {plain: "service_namespace service protocol", keep: when(keepEdge)},
	v1 + "Party":  {plain: "cluster namespace workload principal", keep: when(maskParty)},
	v1 + "Denial": {plain: "reason", prose: "policy"},

	v1 + "Problem":  {plain: "id severity summary next clients services", prose: "cause", keep: when(keepProblem)},
	v1 + "Failover": {plain: "namespace name clusters", keep: when(inNamespace[*adminpb.Failover])},

	v1 + "StatResponse":  {prose: "warning"},
	v1 + "EdgesResponse": {prose: "warning"},

	v1 + "Failure":    {plain: "cluster version client_cluster backend_namespace backend", keep: when(maskBackend)},
	v1 + "Cause":      {plain: "reason text status flags"},
	v1 + "Dependency": {plain: "client_namespace client namespace name cluster", keep: when(keepDependency)},

	v1 + "QueryResponse": {plain: "warnings"},
	v1 + "QuerySeries":   {plain: "labels"}, // the query was rewritten
	v1 + "Metric":        {plain: "name type help"},

	v1 + "ListTracesResponse": {plain: "root_namespace"},
	v1 + "Trace":              {plain: "id clusters"}, // see listTraces
	v1 + "GetTraceResponse":   {plain: "missing", keep: when(keepTrace)},
	v1 + "Span":               {plain: "id parent cluster namespace workload name kind attributes", keep: when(maskSpan)},

	v1 + "Shares":           {plain: "namespace workload host", keep: when(keepCaller[*adminpb.Shares])},
	v1 + "ExplainResponse":  {plain: "from host path verdict warning", keep: when(keepExplanation)},
	v1 + "ExplainStep":      {plain: "step path decision reason", prose: "object", keep: when(redactStep)},
	v1 + "ExplainRejected":  {plain: "object", prose: "reason", keep: when(aboutObject[*adminpb.ExplainRejected])},
	v1 + "ExplainShare":     {plain: "cluster zone subset host", keep: when(keepShare)},
	v1 + "ExplainEndpoint":  {prose: "name excluded idle"},
	v1 + "ForecastResponse": {plain: "unserved", keep: when(keepForecast)},
	v1 + "ForecastEdge":     {plain: "namespace workload host cluster", keep: when(keepForecastEdge)},
	v1 + "ForecastCluster":  {plain: "name"},
	v1 + "ForecastRefused":  {plain: "namespace workload host", prose: "reason", keep: when(keepForecastRefused)},

	v1 + "Check": {plain: "id status namespace", prose: "message hint", keep: when(inNamespace[*adminpb.Check])},

	v1 + "DrainStatusResponse": {plain: "cluster pending unreachable assumed sessions", keep: when(keepDrainStatus)},
	v1 + "DrainFlow":           {plain: "host from to stays denied_by", prose: "detail", keep: when(keepDrainFlow)},
	v1 + "DrainedExport":       {plain: "shares_pods_with", prose: "lost_policies"},

	v1 + "AccessForecast": {prose: "dry_runs"},
	v1 + "ForecastPeriod": {plain: "cluster", keep: when(keepPeriod)},
	v1 + "ForecastNote":   {plain: "cluster namespace code", prose: "text", keep: when(inNamespace[*adminpb.ForecastNote])},
	v1 + "ForecastDenial": { // its client is an identity, or a workload of the same namespace
		plain: "cluster namespace client addresses extent", prose: "destination reason", keep: when(inNamespace[*adminpb.ForecastDenial]),
	},

	v1 + "ClusterChanges":                {plain: "cluster"},
	"isthmus.catalogue.v1.ChangeReport":  {plain: "dashboard_url"},
	"isthmus.catalogue.v1.ServiceChange": {plain: "kind namespace name version revision", prose: "before after", keep: when(keepChange)},

	v1 + "ServiceAccessResponse": {plain: "cluster from until policy_yaml"}, // the request was rewritten
	v1 + "AccessClient":          {plain: "kind principal cluster namespace served_in verdict"},
	v1 + "AccessNote":            {plain: "code subject text"},
	v1 + "PortMode":              {plain: "mode"},
	v1 + "ObjectLink":            {plain: "kind namespace name action", keep: when(inNamespace[*adminrpc.ObjectLink])},
	v1 + "GatewaySummary":        {keep: when(ownObject[*adminrpc.GatewaySummary])},
	v1 + "GatewayServer":         {plain: "tls hosts"},
	v1 + "DescribeResponse":      {plain: "yaml", keep: when(ownObject[*adminrpc.DescribeResponse])},
	v1 + "PreviewRouteResponse":  {plain: "request from host", keep: when(maskPreview)},
	v1 + "WorkloadSummary": {
		plain: "namespace name workload app kind proxy service_account address zone services",
		keep:  when(inNamespace[*adminrpc.WorkloadSummary]),
	},

	v1 + "TapResponse":     {plain: "cluster", prose: "silent"},
	"isthmus.tap.v1.Told":  {keep: when(uncountHidden)},
	"isthmus.tap.v1.Call":  {plain: "service protocol grpc flags method path trace_id", keep: when(keepCall)},
	"isthmus.tap.v1.Party": {plain: "cluster namespace workload app version principal", keep: when(maskTapParty)},
}

func inNamespace[M interface{ GetNamespace() string }](v view, m M) bool {
	return v.Allows(m.GetNamespace())
}

func aboutObject[M interface{ GetObject() string }](v view, m M) bool {
	return v.AllowsObject(m.GetObject())
}

func keepCaller[M interface {
	GetNamespace() string
	GetHost() string
}](v view, m M) bool {
	return v.Allows(m.GetNamespace()) && v.AllowsHost(m.GetHost())
}

// keepEvent omits events about clusters and trust, because their messages may list namespaces.
func keepEvent(v view, e *adminpb.Event) bool { return v.AllowsObject(e.GetObject()) }

func keepDifference(v view, d *adminpb.Difference) bool {
	return d.GetKind() == "Cluster" || v.AllowsObject(d.GetName())
}

func keepDrainStatus(v view, s *adminrpc.DrainStatusResponse) bool {
	maps.DeleteFunc(s.GetSessions(), func(host string, _ uint64) bool { return !v.AllowsHost(host) })
	request, _ := v.request.(*adminrpc.ServiceDrainStatusRequest)
	return v.Allows(request.GetNamespace())
}

func keepDrainFlow(v view, f *adminrpc.DrainFlow) bool { return v.AllowsHost(f.GetHost()) }

func keepProxy(v view, p *adminpb.Proxy) bool { return v.AllowsObject(p.GetInstance()) }

func keepShare(v view, s *adminpb.ExplainShare) bool { return v.AllowsHost(s.GetHost()) }

// keepStat keeps the totals of clusters, which name no namespace.
func keepStat(v view, s *adminpb.Stat) bool {
	request, _ := v.request.(*adminpb.StatRequest)
	return v.Allows(s.GetNamespace()) || s.GetNamespace() == "" && request.GetKind() == "cluster"
}

// keepEdge keeps requests to the viewer's services, from the viewer's workloads to external hosts, and totals of cluster pairs.
func keepEdge(v view, e *adminpb.Edge) bool {
	if to := e.GetDestination(); to != nil && !v.Allows(to.GetNamespace()) {
		to.Principal = "" // only clients keep their identity
	}
	if e.GetServiceNamespace() != "" {
		return v.Allows(e.GetServiceNamespace())
	}
	from := e.GetSource()
	total := e.GetService() == "" && from.GetNamespace() == "" && from.GetWorkload() == ""
	return total || v.Allows(from.GetNamespace()) && v.AllowsHost(e.GetService())
}

// maskBackend keeps the failures of a route to another namespace, but hides where they went.
func maskBackend(v view, f *adminpb.Failure) bool {
	if f.GetBackendNamespace() != "" && !v.Allows(f.GetBackendNamespace()) {
		f.BackendNamespace, f.Backend, f.Version = "", Hidden, ""
	}
	return true
}

// keepDependency keeps calls from the viewer's services to the viewer's services and to external hosts.
func keepDependency(v view, d *adminpb.Dependency) bool {
	return v.Allows(d.GetClientNamespace()) && (v.Allows(d.GetNamespace()) || d.GetNamespace() == "" && v.AllowsHost(d.GetName()))
}

// maskParty reduces a client in another namespace to its identity. It stays, so that the totals of a service are correct.
func maskParty(v view, p *adminpb.Party) bool {
	if !v.Allows(p.GetNamespace()) && p.GetNamespace()+p.GetWorkload()+p.GetPrincipal() != "" {
		p.Namespace, p.Workload = identityOf(p.GetPrincipal())
	}
	return true
}

func keepExplanation(v view, e *adminpb.ExplainResponse) bool {
	from := e.GetFrom()
	return v.Allows(from[strings.LastIndexByte(from, '.')+1:]) && v.AllowsHost(e.GetHost())
}

// keepTrace counts the spans of other namespaces as hidden.
func keepTrace(v view, r *adminpb.GetTraceResponse) bool {
	all := len(r.GetSpans())
	var own []*adminpb.Span
	for _, s := range r.GetSpans() {
		if v.Allows(s.GetNamespace()) {
			own = append(own, s)
		}
	}
	r.Spans, r.Hidden = own, r.GetHidden()+uint32(all-len(own))
	return len(own) > 0
}

// maskSpan hides the peer of a span if it is in another namespace.
func maskSpan(v view, s *adminpb.Span) bool {
	if !v.Allows(s.GetNamespace()) { // the root of a listed trace
		s.Namespace, s.Workload, s.Name, s.Attributes = "", Hidden, Hidden, nil
		return true
	}
	serverHidden := !v.AllowsHost(s.GetAttributes()["isthmus.service"])
	if principal := s.GetAttributes()["isthmus.destination.principal"]; principal != "" && !v.AllowsPrincipal(principal) {
		serverHidden = true
	}
	clientHidden := s.GetKind() != "client" && !v.AllowsPrincipal(s.GetAttributes()["isthmus.source.principal"])
	maps.DeleteFunc(s.GetAttributes(), func(name, _ string) bool {
		if serverHidden {
			return name != "http.request.method" && name != "http.response.status_code"
		}
		return clientHidden && name == "isthmus.source.workload"
	})
	if route, ok := s.GetAttributes()["isthmus.route"]; ok {
		s.Attributes["isthmus.route"] = v.Redact(route)
	}
	if serverHidden {
		s.Name = Hidden
	}
	return true
}

// keepCall keeps requests to the viewer's services, and from the viewer's workloads to external hosts.
func keepCall(v view, c *tappb.Call) bool {
	return v.AllowsHost(c.GetService()) && v.Allows(cmp.Or(c.GetDestination().GetNamespace(), c.GetSource().GetNamespace()))
}

// uncountHidden replaces the number of matching requests, which includes those of other namespaces.
func uncountHidden(v view, t *tappb.Told) bool {
	t.Matched = 0
	for _, c := range t.GetCalls() {
		if keepCall(v, c) {
			t.Matched++
		}
	}
	return true
}

func maskTapParty(v view, p *tappb.Party) bool {
	if !v.Allows(p.GetNamespace()) && p.GetNamespace()+p.GetWorkload()+p.GetPrincipal()+p.GetApp() != "" {
		p.Namespace, p.Workload = identityOf(p.GetPrincipal())
		p.App, p.Version = "", ""
	}
	return true
}
