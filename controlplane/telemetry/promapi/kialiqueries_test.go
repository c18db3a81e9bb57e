//go:build integration

package promapi

import (
	"fmt"
	"slices"
)

// kialiQuery is a query, with BY in place of its labels, and the result that TestKiali's traffic must give.
type kialiQuery struct {
	query  string
	by     []string
	series int
	value  float64 // of each series
}

// kialiQueries has the selectors and groupings with which Kiali 2.31 draws the namespace shop (its package graph/telemetry/istio).
func kialiQueries() []kialiQuery {
	const (
		client, server = `reporter=~"waypoint|source"`, `reporter=~"waypoint|destination"`
		unserved       = client + `,source_workload_namespace!="shop",destination_workload_namespace="unknown",` +
			`destination_workload="unknown",destination_service=~"^.+\\.shop\\..+$"`
		incoming  = server + `,destination_workload_namespace="shop"`
		outgoing  = client + `,source_workload_namespace="shop"`
		fromOther = server + `,source_workload_namespace!="shop",destination_service_namespace="shop"`
		duration  = "istio_request_duration_milliseconds"
	)
	rate := func(metric, where string) string {
		return fmt.Sprintf("sum(rate(%s{%s} [60s])) by (BY)", metric, where)
	}
	edge := append([]string{"source_cluster", "destination_cluster"}, kialiLabels...)
	timed := slices.Concat(edge, []string{"request_protocol"})
	secured := slices.Concat(edge, []string{"source_principal", "destination_principal", "connection_security_policy"})
	secured = slices.DeleteFunc(secured, func(label string) bool { return label == "destination_service" })
	return []kialiQuery{
		// Edges.
		{rate("istio_requests_total", unserved) + " > 0", kialiRequests, 1, 1},
		{rate("istio_requests_total", incoming) + " > 0", kialiRequests, 1, 1},
		{rate("istio_requests_total", outgoing) + " > 0", kialiRequests, 1, 1},
		{rate("istio_tcp_received_bytes_total", `app!="ztunnel",`+incoming) + " > 0", kialiTCP, 1, 50},
		{rate("istio_tcp_sent_bytes_total", `app!="ztunnel",`+outgoing) + " > 0", kialiTCP, 1, 500},
		// Padlocks. Kiali writes OR in upper case.
		{fmt.Sprintf("(%s > 0) OR (%s > 0)", rate("istio_request_messages_total", fromOther), rate("istio_tcp_sent_bytes_total", fromOther)),
			secured, 1, 500},
		{fmt.Sprintf("(%s > 0)", rate("istio_requests_total", fromOther)), secured, 1, 1},
		// Response times.
		{rate(duration+"_sum", outgoing) + " / " + rate(duration+"_count", outgoing) + " > 0", timed, 1, 3},
		{fmt.Sprintf("histogram_quantile(0.95, sum(rate(%s_bucket{%s}[60s])) by (le,BY)) > 0", duration, outgoing), timed, 1, 4.8},
	}
}
