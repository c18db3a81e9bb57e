package config

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/golden"
)

const crdIntro = `# The CRDs of Isthmus's own kinds. Generated: go test ./config -run TestReference -update
# The schemas give only types and descriptions. They preserve unknown fields and nulls, so that the API server prunes nothing:
# the control plane also accepts snake_case names, and must see a misspelt field to report it. It validates the values too.
`

const crdHead = `---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: %[2]s.isthmus.dev
spec:
  group: isthmus.dev
  scope: Namespaced
  names: {kind: %[1]s, listKind: %[1]sList, plural: %[2]s, singular: %[3]s, shortNames: [%[4]s], categories: [isthmus]}
  versions:
  - name: %[5]s
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: %[6]q
        type: object
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
          spec:
`

// TestReferenceCRDs generates the CRDs of our own kinds from their field tables.
func TestReferenceCRDs(t *testing.T) {
	b := bytes.NewBufferString(crdIntro)
	for _, listed := range slices.Backward(Kinds()) {
		if k := kinds()[listed.Name]; k.Group == "isthmus.dev" {
			spec, _, _ := k.schema.field("spec")
			about := crdDescription(t, &k, "spec", spec)
			fmt.Fprintf(b, crdHead, k.Name, k.Resource(), strings.ToLower(k.Name), k.Short, k.Versions[0], about)
			writeSchema(t, b, &k, strings.Repeat(" ", 12), "spec", spec, about)
		}
	}
	golden.Compare(t, "../deploy/chart/charts/crds/files/isthmus.yaml", b.Bytes())
}

var openAPITypes = map[shape]string{
	shapeObject: "object", shapeMap: "object", shapeList: "array", shapeString: "string", shapeDuration: "string",
	shapeBool: "boolean", shapeInt: "integer", shapeNumber: "number",
}

func writeSchema(t *testing.T, b *bytes.Buffer, k *kind, indent, path string, s schema, about string) {
	line := func(format string, args ...any) { fmt.Fprintf(b, indent+format+"\n", args...) }
	if about != "" {
		line("description: %q", about)
	}
	if path != "spec" {
		line("nullable: true")
	}
	line("x-kubernetes-preserve-unknown-fields: true")
	if openAPITypes[s.shape()] == "" || k.support.of(path) == opaque {
		return
	}
	if _, istios := s.(protoSchema); istios && k.Name == KindMeshSettings && (s.shape() == shapeInt || s.shape() == shapeNumber) {
		return // MeshConfig allows numbers in quotes
	}
	line("type: %s", openAPITypes[s.shape()])
	switch s.shape() {
	case shapeList:
		line("items:")
		writeSchema(t, b, k, indent+"  ", path, s.elem(), "")
	case shapeMap:
		line("additionalProperties:")
		writeSchema(t, b, k, indent+"  ", path, s.elem(), "")
	case shapeObject:
		names := slices.DeleteFunc(s.fields(), func(name string) bool {
			verdict := k.support.of(join(path, name))
			return verdict == notSupported || verdict == refused
		})
		if slices.Sort(names); len(names) > 0 {
			line("properties:")
		}
		for _, name := range names {
			below, _, _ := s.field(name)
			line("  %s:", name)
			writeSchema(t, b, k, indent+"    ", join(path, name), below, crdDescription(t, k, join(path, name), below))
		}
	}
}

var markdownLink = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)

func crdDescription(t *testing.T, k *kind, path string, s schema) string {
	var f field
	if i := slices.IndexFunc(k.support.table, func(f field) bool { return strings.TrimSuffix(f.path, ".*") == path }); i >= 0 {
		f = k.support.table[i]
	}
	summary := ""
	for rest := k.Name + "." + path; rest != "" && summary == ""; _, rest, _ = strings.Cut(rest, ".") {
		summary = crdSummaries[rest]
	}
	if summary+f.note == "" {
		t.Errorf("%s: %s needs a note in its field table, or an entry in crdSummaries", k.Name, path)
	}
	if f.values == nil {
		f.values = s.values()
	}
	text := strings.TrimSpace(summary + " " + describeField(f))
	if fallback := cmp.Or(f.ours, f.standard); fallback != "" {
		text += " Default: " + fallback + "."
	}
	return markdownLink.ReplaceAllString(text, "$1")
}

// crdSummaries say what a field is, where its note does not. A key is the end of KIND.PATH, and the longest applies.
var crdSummaries = map[string]string{
	"MeshSettings.spec": "Mesh-wide settings of this cluster: the supported fields of Istio's MeshConfig, and Isthmus's own. " +
		"Must be named default and be in namespace isthmus-system.",
	"RateLimit.spec":     "Limits the rate of requests to the selected workloads, per sidecar or globally through a rate limit server.",
	"ObserverGrant.spec": "Lets other member clusters see this cluster's metrics and traces for the listed namespaces.",

	"selector":     "Selects workloads by their labels.",
	"limits":       "The limits. A request must pass each one that it matches.",
	"limits.unit":  "The period that `requests` refers to.",
	"limits.match": "The requests that count. Without it, all do.",
	"limits.per":   "Keys that give each client a limit of its own.",
	"shared":       "Counts the requests of all sidecars together, at a rate limit server.",

	"tcpKeepalive":          "TCP keepalive for connections to services.",
	"tcpKeepalive.interval": "The time between probes.",
	"tcpKeepalive.probes":   "The number of unanswered probes that closes a connection.",
	"defaultConfig.tracing": "Defaults for traces.",
	"customTags":            "Attributes of every span, by name.",
	"customTags.literal":    "A fixed value.",
	"environment":           "A value from the proxy's environment.",

	"accessLogEncoding":              "The encoding of access logs.",
	"accessLogFormat":                "The format of access log entries.",
	"defaultConfig":                  "Settings of this cluster's proxies.",
	"defaultProviders":               "The telemetry providers of workloads that name none.",
	"defaultProviders.metrics":       "The provider of metrics.",
	"defaultServiceExportTo":         "The namespaces that see a service.",
	"defaultVirtualServiceExportTo":  "The namespaces that see a VirtualService.",
	"defaultDestinationRuleExportTo": "The namespaces that see a DestinationRule.",
	"gatewayTopology":                "Describes the proxies in front of ingress gateways.",
	"proxyHeaders":                   "How proxies treat HTTP headers.",
	"outboundTrafficPolicy":          "Whether workloads may reach destinations that the mesh does not know.",
	"pathNormalization":              "How proxies normalize request paths.",
	"serviceSettings":                "Settings for groups of hosts.",
	"serviceSettings.settings":       "The settings of these hosts.",
	"localityLbSetting":              "Locality load balancing for hosts whose DestinationRule sets none.",
	"distribute":                     "Splits traffic between localities by weight.",
	"distribute.from":                "The client's locality.",
	"distribute.to":                  "The weight of each destination locality.",
	"failover":                       "The region that each region's traffic fails over to.",
	"failover.from":                  "The client's region.",
	"failover.to":                    "The region to fail over to.",
	"failoverPriority":               "The labels that rank endpoints.",

	"connectionSettings":                    "Timeouts and limits for the clients of ingress and egress gateways.",
	"listenerPerConnectionBufferLimitBytes": "The buffer size of a connection.",
	"httpIdleTimeout":                       "How long a connection without requests stays open.",
	"httpMaxConnectionDuration":             "The maximum age of a connection.",
	"httpDrainTimeout":                      "How long a closing HTTP/2 connection accepts new requests.",
	"httpRequestHeadersTimeout":             "Limits the time to receive a request's headers.",
	"httpStreamIdleTimeout":                 "How long a request may transfer no data.",
	"httpMaxStreamDuration":                 "Limits the total time of a request and its response.",
	"httpMaxConcurrentStreams":              "Limits the concurrent requests of an HTTP/2 connection.",
	"http2InitialStreamWindowSize":          "The flow-control window of a stream, in bytes.",
	"http2InitialConnectionWindowSize":      "The flow-control window of a connection, in bytes.",
	"httpHeadersWithUnderscoresAction":      "What happens to a header with an underscore in its name.",
	"httpMergeSlashes":                      "Merges adjacent slashes in a path.",
	"httpPathWithEscapedSlashesAction":      "What happens to a path with %2F or %5C.",

	"extensionProviders":              "Providers of external authorization, access logs, traces and metrics.",
	"envoyFileAccessLog":              "Writes access logs to a file.",
	"envoyFileAccessLog.path":         "The log file.",
	"envoyOtelAls":                    "Sends access logs as OpenTelemetry log records.",
	"opentelemetry":                   "The provider of traces.",
	"prometheus":                      "The provider of metrics.",
	"logFormat":                       "The format of an entry.",
	"logName":                         "The name of the log.",
	"omitEmptyValues":                 "Omits the values that are empty.",
	"envoyExtAuthzHttp":               "An external authorization server that uses HTTP.",
	"envoyExtAuthzGrpc":               "An external authorization server that uses Envoy's gRPC API.",
	"port":                            "The service's port.",
	"envoyExtAuthzHttp.timeout":       "How long a request waits for the server.",
	"envoyExtAuthzGrpc.timeout":       "How long a request waits for the server.",
	"failOpen":                        "Allows requests while the server fails.",
	"clearRouteCache":                 "Selects the route again after the server has changed headers.",
	"statusOnError":                   "The HTTP status that clients get while the server fails.",
	"includeRequestBodyInCheck":       "Sends the request body to the server.",
	"maxRequestBytes":                 "The largest body that is buffered.",
	"allowPartialMessage":             "Sends the start of a larger body instead of denying the request.",
	"packAsBytes":                     "Sends the body as bytes instead of UTF-8 text.",
	"pathPrefix":                      "Prepended to the path of the authorization request.",
	"includeRequestHeadersInCheck":    "What the server receives of the request.",
	"includeAdditionalHeadersInCheck": "Fixed headers of the authorization request.",
	"headersToUpstreamOnAllow":        "What the application receives of the server's response.",
	"headersToDownstreamOnDeny":       "What a denied client receives of the server's response.",
	"headersToDownstreamOnAllow":      "What an allowed client receives of the server's response.",
}
