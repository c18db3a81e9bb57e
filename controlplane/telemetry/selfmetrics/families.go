package selfmetrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
)

// emit gives one sample, with a value for each of the family's labels.
type emit func(value float64, labels ...string)

// family is one metric that is read from facts.
type family struct {
	name, help string
	labels     []string
	kind       prometheus.ValueType
	of         func(*Facts, emit)
}

const (
	counter = prometheus.CounterValue
	gauge   = prometheus.GaugeValue
)

// families are all that are read. Labels have as many values as this cluster has services and its federation members and roots;
// none is a proxy's or a caller's to choose.
var families = []family{
	{"isthmus_build_info", "Always 1. The labels give the version of this control plane.", []string{"version", "commit"}, gauge, func(f *Facts, emit emit) {
		emit(1, f.Build.Version, f.Build.Commit)
	}},
	{"istio_build", "Always 1. The labels give the version of this control plane, in Istio's format.", []string{"component", "tag"}, gauge, func(f *Facts, emit emit) {
		emit(1, "pilot", f.Build.Version)
	}},

	{"isthmus_xds_clients", "Connected proxies.", []string{"kind"}, gauge, clients},
	{"pilot_xds", "Connected proxies, under Istio's metric name.", nil, gauge, func(f *Facts, emit emit) { emit(float64(len(f.Proxies))) }},
	{"isthmus_xds_behind", "Connected proxies that have not acknowledged their latest configuration.", nil, gauge, behind},

	{"isthmus_service_endpoints", "Endpoints of each local service, by readiness. External services are not included.",
		[]string{"namespace", "service", "state"}, gauge, endpoints},
	{"isthmus_findings", "Findings that isthmus analyze reports for the current configuration, by level.", []string{"level"}, gauge, findings},

	{"isthmus_limit_status", "Status of something that expires or fills, as in isthmus check: 0 is ok, 1 warn and 2 fail.",
		limitLabel, gauge, eachLimit(limitStatus)},
	{"isthmus_limit_expiry_timestamp_seconds", "Expiry time of a limit's most urgent object.", limitLabel, gauge, eachLimit(limitExpiry)},
	{"isthmus_limit_usage_ratio", "Used share of a limit's fullest object.", limitLabel, gauge, eachLimit(limitUsage)},

	{"isthmus_federation_document_sequence", "Sequence number of the current federation document.", nil, gauge, func(f *Facts, emit emit) {
		if f.Document != nil {
			emit(float64(f.Document.Version.Seq))
		}
	}},
	{"isthmus_federation_member_up", "1 if the member is reachable, otherwise 0.", member, gauge, each(func(m *Member, emit emit) { emit(one(m.Up), string(m.Name)) })},
	{"isthmus_federation_member_heard_timestamp_seconds", "Time when the member was last seen alive.", member, gauge, each(func(m *Member, emit emit) {
		at(m.Heard, emit, string(m.Name))
	})},
	{"isthmus_federation_catalogue_received_timestamp_seconds", "Time of the last message on the member's catalogue stream, including heartbeats.",
		member, gauge, each(func(m *Member, emit emit) { at(m.CatalogueHeard, emit, string(m.Name)) })},
	{"isthmus_federation_round_trip_seconds", "Smoothed round-trip time to the member.", member, gauge, each(func(m *Member, emit emit) {
		long(m.RoundTrip, emit, string(m.Name))
	})},
	{"isthmus_federation_clock_offset_seconds", "Estimated offset of the member's clock from this cluster's, including network delay. Negative if the member is behind.", member, gauge,
		each(func(m *Member, emit emit) { long(m.Ahead, emit, string(m.Name)) })},

	{"isthmus_cluster_told_timestamp_seconds", "Time when this control plane last received the cluster's health summary, by its own clock. The other isthmus_cluster metrics come from that summary and disappear 90 s after it arrived.",
		[]string{"cluster"}, gauge, pulses(func(p *observe.Pulse, emit emit, c string) { at(p.At, emit, c) })},
	{"isthmus_cluster_services", "Services in the cluster by state. The state label is well for a healthy service, failing for one with over 5% errors, and unanswered for one without a ready endpoint.",
		[]string{"cluster", "state"}, gauge, recent(func(p *observe.Pulse, emit emit, c string) {
			if s := p.Services; s != nil {
				emit(float64(s.Well), c, "well")
				emit(float64(s.Failing), c, "failing")
				emit(float64(s.Unanswered), c, "unanswered")
			}
		})},
	{"isthmus_cluster_proxies", "Connected proxies in the cluster. The state label is synced if the proxy has acknowledged its configuration, otherwise behind.",
		[]string{"cluster", "state"}, gauge, recent(func(p *observe.Pulse, emit emit, c string) {
			if x := p.Proxies; x != nil {
				emit(float64(x.Synced), c, "synced")
				emit(float64(x.Behind), c, "behind")
			}
		})},
	{"isthmus_cluster_calls", "Requests and closed TCP connections to the cluster in a 30 s window.", []string{"cluster", "result"}, gauge,
		recent(func(p *observe.Pulse, emit emit, c string) {
			if calls := p.Calls; calls != nil {
				emit(float64(calls.Number-calls.Failed), c, "answered")
				emit(float64(calls.Failed), c, "failed")
			}
		})},
	{"isthmus_cluster_request_p99_seconds", "p99 latency of requests to the cluster in a 30 s window.", []string{"cluster"}, gauge,
		recent(func(p *observe.Pulse, emit emit, c string) {
			if calls := p.Calls; calls != nil {
				long(calls.P99, emit, c)
			}
		})},
	{"isthmus_cluster_findings", "Findings that isthmus analyze reports in the cluster, by level.", []string{"cluster", "level"}, gauge,
		recent(func(p *observe.Pulse, emit emit, c string) {
			if f := p.Findings; f != nil {
				emit(float64(f.Errors), c, string(mesh.LevelError))
				emit(float64(f.Warnings), c, string(mesh.LevelWarning))
			}
		})},
	{"isthmus_cluster_expiry_timestamp_seconds", "Earliest expiry time of the cluster's proxy certificates (of=certificate), of its intermediate CA (of=intermediate) and of the root CAs.",
		[]string{"cluster", "of"}, gauge, recent(func(p *observe.Pulse, emit emit, c string) {
			at(p.CertificateEnds, emit, c, "certificate")
			at(p.IntermediateEnds, emit, c, "intermediate")
			at(p.RootEnds, emit, c, "root")
		})},

	{"isthmus_trust_root_expiry_timestamp_seconds", "Expiry time of each root CA of the federation.", []string{"root_id"}, gauge, roots},
	{"isthmus_trust_corporate_expiry_timestamp_seconds", "Earliest expiry time in the active root CA's corporate chain.", nil, gauge, corporateExpiry},
	{"isthmus_trust_corporate_renewal_timestamp_seconds", "Time from which the renewal of that chain is overdue.", nil, gauge, corporateRenewal},
	{"isthmus_trust_intermediate_expiry_timestamp_seconds", "Expiry time of this cluster's intermediate CA.", nil, gauge, func(f *Facts, emit emit) {
		at(f.IntermediateEnds, emit)
	}},
	{"isthmus_trust_intermediate_issued_timestamp_seconds", "Time of the last renewal of this cluster's intermediate CA.", nil, gauge, func(f *Facts, emit emit) {
		at(f.IntermediateIssued, emit)
	}},
	{"isthmus_trust_leaf_expiry_timestamp_seconds", "Earliest expiry time of a connected proxy's certificate.", nil, gauge, leaves},
	{"isthmus_trust_rotation_phase", "Always 1. The label gives the phase of the root CA rotation, or idle.", []string{"phase"}, gauge, func(f *Facts, emit emit) {
		if f.Document != nil {
			emit(1, f.Document.Order().Phase().String())
		}
	}},
	{"isthmus_trust_rotation_started_timestamp_seconds", "Start time of the root CA rotation in progress.", nil, gauge, func(f *Facts, emit emit) {
		if f.Document != nil && f.Document.Rotation != nil {
			at(f.Document.Rotation.Started, emit)
		}
	}},
	{"isthmus_trust_rotation_due_timestamp_seconds", "Time at which the schedule replaces the active root CA. Absent without a schedule.", nil, gauge, func(f *Facts, emit emit) {
		at(f.RotationDue, emit)
	}},
	{"isthmus_trust_recovery_unsaved", "1 on the authority cluster while the saved recovery file or passphrase may not restore the federation, else 0.",
		nil, gauge, func(f *Facts, emit emit) {
			if f.Document != nil {
				emit(one(f.RecoveryUnsaved))
			}
		}},
	{"isthmus_trust_proxies", "Proxies with a certificate, by progress in adopting the current root CAs. The label is drained (finished), behind (still updating, or waiting for earlier TLS handshakes to end), nacked (rejected the update) or away (disconnected).",
		[]string{"state"}, gauge, followed},

	{"isthmus_telemetry_series", "Traffic metric series in the store.", nil, gauge, func(f *Facts, emit emit) { emit(float64(f.Series)) }},
	{"isthmus_telemetry_bytes", "Memory used by traffic metrics, in bytes. Above 64 MiB the oldest samples are dropped.", nil, gauge, func(f *Facts, emit emit) {
		emit(float64(f.Bytes))
	}},
	{"isthmus_telemetry_lost_total", "Requests and connections that proxies dropped from their metrics buffers while they could not report to the control plane.", nil, counter, func(f *Facts, emit emit) { emit(float64(f.Lost)) }},
	{"isthmus_traces", "Traces in the store.", nil, gauge, func(f *Facts, emit emit) { emit(float64(f.Traces)) }},
	{"isthmus_trace_bytes", "Memory used by traces, in bytes. The limit is 16 MiB.", nil, gauge, func(f *Facts, emit emit) { emit(float64(f.TraceBytes)) }},
	{"isthmus_otlp_sent_total", "Spans and log records accepted by the collector at --otlp-endpoint.", nil, counter, func(f *Facts, emit emit) { emit(float64(f.Exported)) }},
	{"isthmus_otlp_lost_total", "Spans and log records that the collector rejected or did not accept in time.", nil, counter, func(f *Facts, emit emit) { emit(float64(f.NotExported)) }},
	{"isthmus_telemetry_told_timestamp_seconds", "Time when the member's last metrics summary arrived.", member, gauge, each(func(m *Member, emit emit) {
		at(m.Told, emit, string(m.Name))
	})},
	{"isthmus_telemetry_omitted_services", "Services omitted from the member's last metrics summary because the summary reached its size limit.", member, gauge, each(func(m *Member, emit emit) {
		if !m.Told.IsZero() {
			emit(float64(m.Rest), string(m.Name))
		}
	})},
	{"isthmus_telemetry_dropped_total", "Invalid entries dropped from the member's metrics summaries.", member, counter, each(func(m *Member, emit emit) {
		emit(float64(m.Dropped), string(m.Name))
	})},
}

// member are the labels of what is told of each other cluster.
var member = []string{"member"}

func each(of func(*Member, emit)) func(*Facts, emit) {
	return func(f *Facts, emit emit) {
		for i := range f.Members {
			of(&f.Members[i], emit)
		}
	}
}

// pulses gives what each cluster has said of itself; recent only what is not stale.
func pulses(of func(p *observe.Pulse, emit emit, cluster string)) func(*Facts, emit) {
	return func(f *Facts, emit emit) {
		for cluster, p := range f.Pulses {
			of(p, emit, string(cluster))
		}
	}
}

func recent(of func(p *observe.Pulse, emit emit, cluster string)) func(*Facts, emit) {
	return func(f *Facts, emit emit) {
		for cluster, p := range f.Pulses {
			if !p.Stale(f.Now) {
				of(p, emit, string(cluster))
			}
		}
	}
}

func clients(f *Facts, emit emit) {
	n := map[mesh.ProxyKind]int{}
	for _, p := range f.Proxies {
		n[p.Kind]++
	}
	for _, kind := range []mesh.ProxyKind{mesh.Sidecar, mesh.EastWest, mesh.Ingress, mesh.Edge} {
		emit(float64(n[kind]), string(kind))
	}
}

func behind(f *Facts, emit emit) { emit(float64(f.behind())) }

func endpoints(f *Facts, emit emit) {
	for name, is := range f.answering() {
		emit(float64(is.ready), name.Namespace, name.Name, "ready")
		emit(float64(is.unready), name.Namespace, name.Name, "unready")
	}
}

func findings(f *Facts, emit emit) {
	for _, level := range []mesh.Level{mesh.LevelError, mesh.LevelWarning, mesh.LevelInfo} {
		emit(float64(f.found(level)), string(level))
	}
}

func roots(f *Facts, emit emit) {
	if f.Document == nil {
		return
	}
	for _, root := range f.Document.Roots {
		at(root.Certificate.NotAfter, emit, root.ID.String())
	}
}

func leaves(f *Facts, emit emit) { at(f.leafEnds(), emit) }

func followed(f *Facts, emit emit) {
	if f.Document == nil {
		return
	}
	p := &f.Followed
	emit(float64(p.Drained), "drained")
	emit(float64(p.Total-p.Drained-p.Nacked-p.Away), "behind")
	emit(float64(p.Nacked), "nacked")
	emit(float64(p.Away), "away")
}

// at gives a time that is known.
func at(t time.Time, emit emit, labels ...string) {
	if !t.IsZero() {
		emit(float64(t.UnixMilli())/1000, labels...)
	}
}

// long gives a duration that is known.
func long(d time.Duration, emit emit, labels ...string) {
	if d != 0 {
		emit(d.Seconds(), labels...)
	}
}

func one(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

// asked is the collector of all families, from what is known when it is asked.
type asked func() *Facts

// Describe says nothing: samples are checked when they are gathered.
func (asked) Describe(chan<- *prometheus.Desc) {}

// Collect gives the samples of now.
func (a asked) Collect(out chan<- prometheus.Metric) {
	facts := a()
	for _, f := range families {
		desc := prometheus.NewDesc(f.name, f.help, f.labels, nil)
		f.of(facts, func(value float64, labels ...string) {
			m, err := prometheus.NewConstMetric(desc, f.kind, value, labels...)
			if err != nil {
				m = prometheus.NewInvalidMetric(desc, err) // it is left out, and the error logged
			}
			out <- m
		})
	}
}
