package metrics

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file decodes the statistics in which Envoy counts denied requests and connections.

// maxDenials is more than Envoy can count between two flushes.
const maxDenials = 1 << 40

// TakeDenials removes the statistics of denials from an export and returns their counts. names has the workload's policies and
// ports, and may be nil. Envoy's filters also pass some calls that were not denied, which Take drops.
func TakeDenials(self traffic.Party, names *workloadpb.Telemetry, export []*metricspb.ResourceMetrics) (out []Moved) {
	for _, r := range export {
		for _, s := range r.GetScopeMetrics() {
			s.Metrics = slices.DeleteFunc(s.Metrics, func(m *metricspb.Metric) bool {
				if !strings.HasSuffix(m.GetName(), "."+denial.Measure) {
					return false
				}
				for _, p := range m.GetSum().GetDataPoints() {
					tags := map[string]string{}
					for _, a := range p.GetAttributes() {
						tags[a.GetKey()] = a.GetValue().GetStringValue()
					}
					counts := traffic.Counts{Denied: uint64(p.GetAsInt())}
					if _, dryRun := tags[denial.TagDryRun]; dryRun {
						counts = traffic.Counts{WouldDeny: counts.Denied}
					}
					if series, ok := read(self, names, m.GetName(), tags); ok && p.GetAsInt() > 0 && p.GetAsInt() < maxDenials {
						out = append(out, Moved{Series: series, Counts: counts})
					}
				}
				return true
			})
		}
	}
	return out
}

// read returns the series of one statistic. It may change tags.
func read(self traffic.Party, names *workloadpb.Telemetry, name string, tags map[string]string) (traffic.Series, bool) {
	var cause denial.Cause
	if rule, dryRun := tags[denial.TagDryRun]; dryRun {
		cause = ofDryRun(names, rule)
	} else if _, connection := tags[denial.TagTLS]; connection {
		cause = ofConnection(names, tags)
	} else {
		cause = ofRequest(names, tags)
	}
	series, _, err := traffic.Read(self, name, tags)
	series.GRPC, series.Denial = "", cause
	return series, err == nil && cause.Reason != "" && series.Validate() == nil
}

// named returns a cause with the workload's policies that can deny for the reason.
func named(names *workloadpb.Telemetry, reason denial.Reason) denial.Cause {
	return denial.Cause{Reason: reason, Policy: names.GetDenying()[string(reason)]}
}

// matched parses the details of an RBAC denial. The policy is empty if no rule matched.
func matched(details string) (policy string, ok bool) {
	rule, ok := strings.CutPrefix(details, "rbac_access_denied_matched_policy[")
	if policy, _, found := strings.Cut(rule, ":"); ok && found {
		return policy, true
	}
	return "", ok
}

// ofDryRun names the DENY policy of a rule, or else the ALLOW policies, none of which matched.
func ofDryRun(names *workloadpb.Telemetry, rule string) denial.Cause {
	policy, _, found := strings.Cut(rule, ":")
	if !found {
		policy = named(names, denial.DryRunAllow).Policy
	}
	return denial.Cause{Reason: denial.Authorization, Policy: policy}
}

func ofRequest(names *workloadpb.Telemetry, tags map[string]string) denial.Cause {
	details := tags[denial.TagDetails]
	policy, rbac := matched(details)
	export, checked := tags[denial.TagExport]
	switch {
	case policy != "":
		return denial.Cause{Reason: denial.Authorization, Policy: policy}
	case rbac && checked && export != "allowed":
		return denial.Cause{Reason: denial.NotExported}
	case rbac:
		return named(names, denial.Authorization)
	case strings.HasPrefix(details, "jwt_authn_access_denied"):
		return named(names, denial.JWT)
	case strings.HasPrefix(details, "ext_authz_"):
		return named(names, denial.External)
	case details == "local_rate_limited" || details == "request_rate_limited" || details == "rate_limiter_error":
		return named(names, denial.RateLimit)
	}
	return denial.Cause{}
}

// ofConnection also sets the service's tag, and removes an identity whose certificate chain was not verified.
func ofConnection(names *workloadpb.Telemetry, tags map[string]string) denial.Cause {
	var port *workloadpb.TelemetryPort
	if number, err := strconv.ParseUint(tags[denial.TagPort], 10, 16); err == nil {
		port = names.GetPorts()[uint32(number)]
		protocol := mesh.Protocol(cmp.Or(port.GetProtocol(), string(mesh.TCP)))
		tags[traffic.TagService] = traffic.Asked{Protocol: protocol, Service: mesh.Host(port.GetService())}.String()
	}
	plaintext := denial.Cause{Reason: denial.Plaintext, Policy: port.GetPeerAuthentication()}
	tls, unfiltered := strings.ReplaceAll(tags[denial.TagTLS], " ", "_"), tags[denial.TagClose] == "no_filters"
	policy, rbac := matched(tags[denial.TagDetails])
	switch {
	case policy != "":
		return denial.Cause{Reason: denial.Authorization, Policy: policy}
	case rbac:
		return byIdentity(named(names, denial.Authorization).Policy)
	case strings.Contains(tls, "verify_cert_failed:_SAN_matcher"): // Envoy has verified the chain by then
		return byIdentity(named(names, denial.Handshake).Policy)
	case containsAny(tls, "WRONG_VERSION_NUMBER", "HTTP_REQUEST", "HTTPS_PROXY_REQUEST"):
		return plaintext
	case containsAny(tls, "CERTIFICATE", "ALERT_UNKNOWN_CA", "UNSUPPORTED_PROTOCOL", "NO_SHARED_"):
		delete(tags, traffic.TagPrincipal)
		return denial.Cause{Reason: denial.Handshake}
	case unfiltered && tags[denial.TagChain] != denial.ClosedChain: // policies allow no such connection
		for _, reason := range []denial.Reason{denial.Handshake, denial.JWT, denial.RateLimit} {
			if cause := named(names, reason); cause.Policy != "" {
				if reason == denial.Handshake {
					cause.Reason = denial.Authorization
				}
				return cause
			}
		}
	case unfiltered && port != nil:
		return plaintext
	}
	return denial.Cause{}
}

// byIdentity returns the cause for a rejected identity. Without policies, only the export can have rejected it.
func byIdentity(policies string) denial.Cause {
	if policies == "" {
		return denial.Cause{Reason: denial.NotExported}
	}
	return denial.Cause{Reason: denial.Authorization, Policy: policies}
}

func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}
