package build

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
	"isthmus.dev/isthmus/xds"
)

// denialNames returns the encoded fields of a [workloadpb.Telemetry] with which an agent names the policies and services in
// denials. They are not in the listeners, where a new name would close connections. serving may be nil.
func denialNames(g rule.Guard, w *mesh.Workload, serving *mesh.Serving) string {
	t := &workloadpb.Telemetry{Denying: map[string]string{}, Ports: map[uint32]*workloadpb.TelemetryPort{}}
	for _, a := range g.Said {
		for _, reason := range reasonsOf(a) {
			names := strings.TrimPrefix(t.Denying[string(reason)]+","+policyName(a.Origin), ",")
			if len(names) <= denial.MaxPolicy {
				t.Denying[string(reason)] = names
			}
		}
	}
	if w != nil && serving != nil {
		for _, s := range slices.Backward(serving.Services) { // the first Service of a port takes precedence
			for _, p := range s.Ports {
				number := s.TargetPortAt(w, p)
				port := &workloadpb.TelemetryPort{Service: string(s.Name.LocalHost()), Protocol: string(mesh.TCP)}
				if p.Protocol.IsHTTP() && !p.Detect {
					port.Protocol = string(p.Protocol)
				}
				if mode, by := g.Mode(number); mode == rule.Strict && by.Object.Name != "" {
					port.PeerAuthentication = policyName(by)
				}
				t.Ports[number] = port
			}
		}
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(t)
	if err != nil {
		panic(err) // only invalid UTF-8 fails, and names are validated
	}
	return string(encoded)
}

func policyName(o rule.Origin) string { return o.Object.Namespace + "/" + o.Object.Name }

// reasonsOf returns the reasons for which Envoy can deny a call because of a policy without naming it. Authorization means that
// no ALLOW rule matched, and Handshake that a TCP port's handshake rejected the client's identity.
func reasonsOf(a *rule.Access) []denial.Reason {
	switch {
	case a.Effect == rule.Admit:
		return []denial.Reason{denial.Authorization, denial.Handshake}
	case a.Effect == rule.DryRunAdmit:
		return []denial.Reason{denial.DryRunAllow}
	case a.Effect == rule.Refuse:
		return []denial.Reason{denial.Handshake}
	case a.Effect == rule.Ask:
		return []denial.Reason{denial.External, denial.Handshake}
	case len(a.Issuers) > 0:
		return []denial.Reason{denial.JWT}
	case len(a.Limits) > 0 || a.Shared != nil:
		return []denial.Reason{denial.RateLimit}
	case a.Extension != nil:
		var reasons []denial.Reason
		for _, f := range a.Extension.Filters {
			if reason, ok := filterReasons[f.Kind]; ok && !slices.Contains(reasons, reason) {
				reasons = append(reasons, reason)
			}
		}
		return reasons
	}
	return nil
}

var filterReasons = map[envoyfilter.Kind]denial.Reason{
	envoyfilter.Authorization: denial.External, envoyfilter.JWT: denial.JWT, envoyfilter.RateLimit: denial.RateLimit,
}

// withDenialNames adds the result of denialNames to the Telemetry resource in state, which may have none.
func withDenialNames(state xds.State, names string) xds.State {
	if names == "" {
		return state
	}
	const name = "telemetry"
	base, _ := state.Get(xds.TelemetryType, name)
	// Concatenated encodings decode as one message with the fields of both.
	merged := xds.Encoded(name, proto.MessageName(&workloadpb.Telemetry{}), slices.Concat(base.Body.GetValue(), []byte(names)))
	return state.Apply(xds.TelemetryType, []resource{merged}, nil)
}
