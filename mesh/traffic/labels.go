package traffic

import (
	"cmp"
	"strconv"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
)

// Names of the metrics, as Istio's proxies have them, but for Attempts, which Istio does not count.
const (
	MetricRequests = "istio_requests_total"
	MetricDuration = "istio_request_duration_milliseconds" // a histogram: _bucket, _sum, _count
	MetricOpened   = "istio_tcp_connections_opened_total"
	MetricClosed   = "istio_tcp_connections_closed_total"
	MetricSent     = "istio_tcp_sent_bytes_total"
	MetricReceived = "istio_tcp_received_bytes_total"
	MetricAttempts = "isthmus_request_attempts_total"
)

// Metrics are their names. That of the duration is the histogram's.
func Metrics() []string {
	return []string{
		MetricRequests, MetricDuration, MetricOpened, MetricClosed, MetricSent, MetricReceived, MetricAttempts,
		denial.Metric, denial.DryRunMetric,
	}
}

// unknown is Istio's word for what it does not know.
const unknown = "unknown"

// Label is one label of a series.
type Label struct{ Name, Value string }

// partyNames are the names of the labels of one side, sorted.
type partyNames struct{ app, revision, service, cluster, principal, version, workload, namespace string }

var sourceNames, destinationNames = namesOf("source"), namesOf("destination")

func namesOf(side string) partyNames {
	return partyNames{
		side + "_app", side + "_canonical_revision", side + "_canonical_service", side + "_cluster", side + "_principal",
		side + "_version", side + "_workload", side + "_workload_namespace",
	}
}

// Labels are those of Istio's standard metrics, sorted by name. What is not known is "unknown", as there. Requests that a rule took
// have its name besides, as "route". The destination service is the one that was routed to; if the client called another host, that
// is "requested_service".
func (s *Series) Labels() []Label { return s.AppendLabels(make([]Label, 0, 29)) }

// AppendLabels appends the labels to out.
func (s *Series) AppendLabels(out []Label) []Label {
	name, namespace := s.service()
	add := func(name, value string) { out = append(out, Label{name, value}) }
	add("connection_security_policy", s.security())
	party := func(n *partyNames, p *Party) {
		add(n.app, cmp.Or(p.App, unknown))
		add(n.revision, cmp.Or(p.Version, "latest"))
		add(n.service, cmp.Or(p.App, unknown))
		add(n.cluster, cmp.Or(string(p.Cluster), unknown))
		add(n.principal, principalLabel(p.Principal))
		if n == &destinationNames {
			add("destination_service", string(cmp.Or(s.Backend, s.Service, unknown)))
			add("destination_service_name", name)
			add("destination_service_namespace", namespace)
		}
		add(n.version, cmp.Or(p.Version, unknown))
		add(n.workload, cmp.Or(p.Workload, unknown))
		add(n.namespace, cmp.Or(p.Namespace, unknown))
	}
	party(&destinationNames, &s.Destination)
	denied := s.Denial.Reason != ""
	if denied {
		add("policy", cmp.Or(s.Denial.Policy, unknown))
		add("reason", string(s.Denial.Reason))
	} else if s.Protocol == mesh.GRPC {
		add("grpc_response_status", s.GRPC)
	}
	add("reporter", s.Reporter.String())
	add("request_protocol", string(s.Protocol))
	if s.Backend != "" {
		add("requested_service", DisplayName(cmp.Or(s.Service, unknown)))
	}
	if s.Protocol.IsHTTP() && !denied {
		add("response_code", strconv.Itoa(int(s.Code)))
	}
	if !denied {
		add("response_flags", cmp.Or(s.Flags, "-"))
	}
	if s.Route != "" {
		add("route", s.Route)
	}
	party(&sourceNames, &s.Source)
	return out
}

// principalLabel returns a principal as a SPIFFE ID, which is how Istio's metrics have it.
func principalLabel(principal string) string {
	if principal == "" {
		return unknown
	}
	return "spiffe://" + principal
}

// service gives the labels of the destination service.
func (s *Series) service() (name, namespace string) {
	host := cmp.Or(s.Backend, s.Service, unknown)
	if service, _, ok := mesh.ParseHost(host); ok {
		return service.Name, service.Namespace
	}
	return string(host), unknown
}

// plain are labels that can be told without making all of them: those by which most questions choose.
var plain = map[string]func(*Series) string{
	"reporter":                      func(s *Series) string { return s.Reporter.String() },
	"source_cluster":                func(s *Series) string { return cmp.Or(string(s.Source.Cluster), unknown) },
	"destination_cluster":           func(s *Series) string { return cmp.Or(string(s.Destination.Cluster), unknown) },
	"destination_service_name":      func(s *Series) string { name, _ := s.service(); return name },
	"destination_service_namespace": func(s *Series) string { _, namespace := s.service(); return namespace },
}

// IsPlain tells whether [Series.Plain] knows a label.
func IsPlain(label string) bool { return plain[label] != nil }

// Plain is the value that a label has in [Series.Labels].
func (s *Series) Plain(label string) string { return plain[label](s) }

// security is known at the server only; Istio's callers say "unknown", too.
func (s *Series) security() string {
	switch {
	case s.Reporter != Destination:
		return unknown
	case s.Source.Principal != "" || s.Source.Cluster != "": // only a certificate names the cluster
		return "mutual_tls"
	case s.Destination.Cluster != "" && s.Destination.Workload == "": // another cluster's summary, which can hide the client
		return unknown
	}
	return "none"
}
