package analyze_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/golden"
)

const istioIntro = `<!-- Generated: go test ./controlplane/analyze -run TestIstioCodes -update -->
# Istio analyzer messages

These are the messages of ´istioctl analyze´, with the [findings](findings.md) that ´isthmus analyze´ reports for the same problems.
Many messages that are errors in Istio are warnings here, because a problem that depends on other objects never rejects an object.

| Istio code | Problem | Finding | Notes |
|---|---|---|---|
`

// Reasons that several messages share.
const (
	noEnvoyFilter = "A patch outside the [supported subset](envoyfilter.md) is rejected."
	noGatewayAPI  = "Isthmus reads every served version that a kind's reference page lists."
	noAutoImage   = "´isthmus analyze´ does not check the images of pods and Deployments."
	noExternal    = "Every cluster runs its own control plane."
	noUpgrade     = "Concerns upgrades between Istio releases."
	installCheck  = "´isthmus check´ covers the installation."
	systemCAs     = "Without a CA, proxies verify the server with the system CAs."
)

// istioMessages are the messages of Istio's analyzer, from pkg/config/analysis/msg/messages.yaml at istio/istio 86c9f01f, and the
// retired IST0113. A message that no entry of mesh.Codes lists needs a note.
var istioMessages = []struct{ code, problem, note string }{
	{"IST0001", "The analyzer failed", "Not about configuration."},
	{"IST0002", "Deprecated field", "A deprecated field that Istio ignores is rejected."},
	{"IST0101", "Reference to something that does not exist", "See [checking files without a cluster](findings.md#checking-files-without-a-cluster)."},
	{"IST0102", "Namespace has no injection label", "A namespace outside the mesh is no fault. A policy for its pods gets [ISM0220](findings.md#ism0220)."},
	{"IST0103", "Pod has no sidecar", "´isthmus check´ lists the pods that need a restart."},
	{"IST0106", "Invalid object", ""},
	{"IST0107", "Annotation on the wrong kind", "Only for Services."},
	{"IST0108", "Unknown annotation", "Only for Services."},
	{"IST0109", "Several VirtualServices for one host", "Across namespaces the [precedence](namespaces.md) is defined, so only a VirtualService that loses gets a finding."},
	{"IST0110", "Several Sidecars select one pod", ""},
	{"IST0111", "Several Sidecars without a selector", ""},
	{"IST0112", "Destination needs a port", "No finding if the destination has the port that the client called."},
	{"IST0113", "DestinationRule conflicts with the server's mTLS mode", "Istio has retired this message."},
	{"IST0116", "Services use one port for TCP and UDP", "UDP bypasses the sidecars, so the two do not conflict."},
	{"IST0118", "Port declares no protocol", "The protocol is detected. Such a port gets a finding if a sidecar serves it, or if a policy closes it to other protocols."},
	{"IST0123", "Namespace has several injection labels", "The labels have a [fixed precedence](ports.md#sidecar-injection-labels)."},
	{"IST0125", "Invalid annotation value", "Only for the annotations that Isthmus reads on Services and policies."},
	{"IST0126", "Unknown registry in ´meshNetworks´", "There is no ´meshNetworks´: each cluster is one network."},
	{"IST0127", "Selector matches no workload", ""},
	{"IST0128", "TLS origination without a CA", systemCAs},
	{"IST0129", "TLS origination without a CA, for one port", systemCAs},
	{"IST0130", "Unreachable route", ""},
	{"IST0131", "Unreachable match", ""},
	{"IST0132", "Gateway does not list the host", ""},
	{"IST0133", "Validation warning", "Locality failover needs no ´outlierDetection´ here, and a Telemetry may have several ´tracing´ entries."},
	{"IST0134", "TCP ServiceEntry without addresses", "Every host gets a virtual IP."},
	{"IST0135", "Deprecated annotation", "Only for Services."},
	{"IST0136", "Alpha annotation", "Only for Services."},
	{"IST0137", "Several Service ports share a target port", "A sidecar serves all of them."},
	{"IST0138", "Several Gateways share a certificate", "Gateways [handle](http.md#ingress-gateways) a connection that a client reuses for another host."},
	{"IST0139", "Invalid or overlapping webhooks", installCheck},
	{"IST0140", "Subset routing does not apply at a gateway", ""},
	{"IST0141", "Missing permissions to install", installCheck},
	{"IST0142", "Kubernetes is too old", installCheck},
	{"IST0143", "Application listens only on localhost", "Only the running pod can show this; ´istioctl analyze´ does not check it either."},
	{"IST0144", "Application runs as the sidecar's user", "The injection webhook rejects such a pod."},
	{"IST0145", "Conflicting Gateways", "Plaintext servers with the same port and host merge, so they do not conflict."},
	{"IST0146", "Workload with ´image: auto´ is not injected", noAutoImage},
	{"IST0147", "Pod with ´image: auto´ is not injected", noAutoImage},
	{"IST0148", "Namespace is injected by default", "Injection always needs a label."},
	{"IST0149", "Route on a JWT claim without a RequestAuthentication", ""},
	{"IST0150", "Port name of an ExternalName Service", "An ExternalName Service is an alias, so the target's ports decide the protocol."},
	{"IST0151", "EnvoyFilter with a relative operation", "Reported only if the anchor does not exist."},
	{"IST0152", "EnvoyFilter misuses REPLACE", noEnvoyFilter},
	{"IST0153", "EnvoyFilter misuses ADD", noEnvoyFilter},
	{"IST0154", "EnvoyFilter misuses REMOVE", noEnvoyFilter},
	{"IST0155", "EnvoyFilter with a relative operation and ´proxyVersion´", noEnvoyFilter},
	{"IST0156", "Gateway API version is too old", noGatewayAPI},
	{"IST0157", "Access log without a provider", "The built-in provider ´envoy´ is the default."},
	{"IST0158", "Sidecar image differs from the injector's", "The control plane serves sidecars of [the previous release](compatibility.md#supported-releases)."},
	{"IST0159", "Several Telemetries select one pod", ""},
	{"IST0160", "Several Telemetries without a selector", ""},
	{"IST0161", "Invalid Gateway credential", ""},
	{"IST0162", "Gateway port is not in the gateway's Service", ""},
	{"IST0163", "Invalid address of an external control plane", noExternal},
	{"IST0164", "External control plane has an IP address", noExternal},
	{"IST0165", "Reference to a generated Gateway", "Isthmus generates no Gateways, so the reference is not found."},
	{"IST0166", "Selector on a Gateway API gateway", "Selectors and `targetRefs` both apply to the pods of a Gateway API Gateway."},
	{"IST0167", "Sidecar for ambient workloads", "There is no ambient mode."},
	{"IST0168", "Upgrade may change behaviour", noUpgrade},
	{"IST0169", "Upgrade changes behaviour", noUpgrade},
	{"IST0170", "Service differs between clusters", "Only exported services are merged."},
	{"IST0171", "Negative condition in a status", "Findings in an object's status are reported under their own codes."},
	{"IST0172", "Gateway API version will become too old", noGatewayAPI},
	{"IST0173", "Subset selects no pod", ""},
	{"IST0174", "DestinationRule for an unknown host", ""},
	{"IST0175", "JWKS fetches are not restricted", "The control plane never fetches from loopback or link-local addresses. There is no setting for further ranges."},
	{"IST0176", "Gateway API CRD is too old", noGatewayAPI},
	{"IST0177", "ServiceEntries disagree on a port's protocol", ""},
}

// TestIstioCodes checks that every message of Istio has a counterpart or a reason, and that the page about them is current.
func TestIstioCodes(t *testing.T) {
	counterparts := map[string][]string{}
	for _, c := range mesh.Codes() {
		for code := range strings.SplitSeq(c.Istio, ", ") {
			if code != "" {
				counterparts[code] = append(counterparts[code], fmt.Sprintf("[%s](findings.md#%s)", c.ID, strings.ToLower(c.ID)))
			}
		}
	}
	page, previous := istioIntro, ""
	var reasons []string
	without := map[string][]string{} // messages, by the reason why they have no counterpart
	for _, m := range istioMessages {
		if m.code <= previous {
			t.Errorf("%s is listed twice or out of order", m.code)
		}
		links := slices.Sorted(slices.Values(counterparts[m.code]))
		switch {
		case len(links) > 0:
			page += fmt.Sprintf("| %s | %s | %s | %s |\n", m.code, m.problem, strings.Join(links, ", "), m.note)
		case m.note == "":
			t.Errorf("%s has neither a counterpart in mesh.Codes nor a reason", m.code)
		default:
			if without[m.note] == nil {
				reasons = append(reasons, m.note)
			}
			without[m.note] = append(without[m.note], m.code+": "+m.problem)
		}
		previous = m.code
		delete(counterparts, m.code)
	}
	page += "\n## Messages without a counterpart\n\n| Message | Reason |\n|---|---|\n"
	for _, reason := range reasons {
		page += fmt.Sprintf("| %s | %s |\n", strings.Join(without[reason], "<br>"), reason)
	}
	for code, links := range counterparts {
		t.Errorf("%s names %s, which is not among Istio's messages", links, code)
	}
	golden.Compare(t, "../../docs/reference/istio-analyzer.md", []byte(strings.ReplaceAll(page, "´", "`")))
}
