package scope

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// This file has the rules of the messages that only the CLI receives in full.

// keepFinding also keeps the findings about the files of the request, such as syntax errors, which name no object.
func keepFinding(v view, f *adminpb.Finding) bool {
	request, _ := v.request.(*adminpb.ApplyRequest)
	about := func(file *adminpb.File) bool { return f.GetFile() != "" && file.GetName() == f.GetFile() }
	return v.AllowsObject(f.GetObject()) || slices.ContainsFunc(request.GetFiles(), about)
}

// keepObjects makes a name that only other namespaces have look like one that none has.
func keepObjects(v view, r *adminpb.GetResponse) bool {
	request, _ := v.request.(*adminpb.GetRequest)
	if request.GetAllNamespaces() {
		r.Refused = 0
	}
	return request.GetName() == "" || slices.ContainsFunc(r.GetObjects(), func(o *adminpb.Object) bool { return inNamespace(v, o) })
}

func keepWatchEvent(v view, e *adminpb.WatchEvent) bool {
	return e.GetObject() == nil || inNamespace(v, e.GetObject())
}

// redactAround is [Scope.Redact] for the text between the matches of a pattern.
func (s Scope) redactAround(text string, kept *regexp.Regexp) (out string) {
	end := 0
	for _, at := range kept.FindAllStringIndex(text, -1) {
		out, end = out+s.Redact(text[end:at[0]])+text[at[0]:at[1]], at[1]
	}
	return out + s.Redact(text[end:])
}

// places matches REGION/ZONE in the step "locality", which looks like NAMESPACE/NAME.
var places = regexp.MustCompile(`(?:\(|the client is in )[-\w.]+/[-\w.]+`)

func redactStep(v view, s *adminpb.ExplainStep) bool {
	if s.GetStep() == "locality" {
		s.Decision, s.Reason = v.redactAround(s.GetDecision(), places), v.redactAround(s.GetReason(), places)
	} else {
		s.Decision, s.Reason = v.Redact(s.GetDecision()), v.Redact(s.GetReason())
	}
	return true
}

// keepRuling leaves the client in the reason, because the request has named it.
func keepRuling(v view, r *adminpb.AuthorizeResponse) bool {
	r.Reason = v.redactAround(r.GetReason(), regexp.MustCompile(regexp.QuoteMeta(cmp.Or(r.GetCaller(), Hidden))))
	if r.GetObject() != "" && !v.AllowsObject(r.GetObject()) {
		r.Object, r.Path, r.Line = Hidden, "", 0
	}
	return r.GetWorkload() == "" || v.Allows(namespaceOfName(r.GetWorkload())) // an undecided dry run names none
}

// maskPreview hides the client that the control plane has chosen, if it is in another namespace.
func maskPreview(v view, r *adminrpc.PreviewRouteResponse) bool {
	if !v.Allows(namespaceOfName(r.GetFrom())) {
		r.From = Hidden
	}
	return v.AllowsHost(r.GetHost())
}

// ownsHost reports whether a host is a service in the scope.
func (s Scope) ownsHost(host string) bool {
	return strings.Contains(host, ".svc.") && s.AllowsHost(host)
}

// keepForecast keeps the calls to the viewer's services, and from its workloads to external hosts. It recomputes the totals from
// those: a simulated change could otherwise measure another namespace's traffic.
func keepForecast(v view, r *adminpb.ForecastResponse) bool {
	r.Edges = slices.DeleteFunc(r.GetEdges(), func(e *adminpb.ForecastEdge) bool { return !keepForecastEdge(v, e) })
	r.Unserved = slices.DeleteFunc(r.GetUnserved(), func(host string) bool {
		return !slices.ContainsFunc(r.GetEdges(), func(e *adminpb.ForecastEdge) bool { return e.GetHost() == host })
	})
	for _, c := range r.GetClusters() {
		c.Before, c.After, c.Factor = 0, 0, nil
		for _, e := range r.GetEdges() {
			if e.GetCluster() == c.GetName() {
				c.Before, c.After = c.GetBefore()+e.GetBefore(), c.GetAfter()+e.GetAfter()
			}
		}
	}
	r.Clusters = slices.DeleteFunc(r.GetClusters(), func(c *adminpb.ForecastCluster) bool { return c.GetBefore()+c.GetAfter() == 0 })
	return true
}

func keepForecastEdge(v view, e *adminpb.ForecastEdge) bool {
	if !v.Allows(e.GetNamespace()) {
		e.Workload = Hidden
	}
	return keepCaller(v, e) || v.ownsHost(e.GetHost())
}

func keepForecastRefused(v view, e *adminpb.ForecastRefused) bool {
	if !v.Allows(e.GetNamespace()) {
		e.Workload = Hidden
	}
	return keepCaller(v, e) || v.ownsHost(e.GetHost())
}

// identityOf returns what a server's sidecar knows of a client in another namespace: the namespace and the service account of
// its certificate. The service account stands in for the name of the workload.
func identityOf(principal string) (namespace, workload string) {
	_, rest, _ := strings.Cut(principal, "/ns/")
	if namespace, account, ok := strings.Cut(rest, "/sa/"); ok {
		return namespace, account
	}
	return "", Hidden
}
