package mesh

import "slices"

// Codes of findings, about one object (ISM01), among objects (ISM02) and between clusters (ISM03). A code that was released
// keeps its meaning. [Codes] says what each means.
const (
	CodeUnknownField    = "ISM0101"
	CodeNotSupported    = "ISM0102"
	CodeDuplicate       = "ISM0103"
	CodeInvalid         = "ISM0104"
	CodeUnknownKind     = "ISM0105"
	CodeUnreadable      = "ISM0106"
	CodeExportNoService = "ISM0107"
	CodeProtocol        = "ISM0108"
	CodeProducer        = "ISM0109"
	CodeSlowFailover    = "ISM0110"
	CodePortConflict    = "ISM0111"
	CodeSkipped         = "ISM0112"
	CodeSharedKnob      = "ISM0113"
	CodeNoEffect        = "ISM0114"
	CodeForeignEndpoint = "ISM0115"
	CodeNoRule          = "ISM0120"
	CodeSidecarsMutual  = "ISM0121"
	CodeClosed          = "ISM0122"
	CodeLastValid       = "ISM0123"
	CodeNoTarget        = "ISM0124"
	CodeListenerIgnored = "ISM0125"

	CodeNotGranted      = "ISM0201"
	CodeLongName        = "ISM0202"
	CodeNoHost          = "ISM0203"
	CodeNoDestination   = "ISM0204"
	CodeNoSubset        = "ISM0205"
	CodeNoPort          = "ISM0206"
	CodeNoProtocol      = "ISM0207"
	CodeUnreachable     = "ISM0208"
	CodeIneffective     = "ISM0209"
	CodeTwoRoutings     = "ISM0210"
	CodeDoubled         = "ISM0211"
	CodeSelectsNothing  = "ISM0212"
	CodeNoRegion        = "ISM0213"
	CodeOwnCallersOnly  = "ISM0214"
	CodeReservedPort    = "ISM0215"
	CodeProducerUnused  = "ISM0216"
	CodePoliciesDiffer  = "ISM0217"
	CodeOtherRoot       = "ISM0218"
	CodeNobody          = "ISM0250"
	CodeNoDelegate      = "ISM0251"
	CodeGuardsNothing   = "ISM0220"
	CodeTwoForms        = "ISM0221"
	CodeHTTPOnly        = "ISM0222"
	CodeOwnClusterOnly  = "ISM0223"
	CodeSecondEntry     = "ISM0230"
	CodeOfGateway       = "ISM0231"
	CodeNoTokens        = "ISM0240"
	CodeNoKeys          = "ISM0241"
	CodeNoProvider      = "ISM0242"
	CodeAsksHTTP        = "ISM0243"
	CodeNoGateway       = "ISM0260"
	CodeNotServed       = "ISM0261"
	CodeNobodyListens   = "ISM0262"
	CodeServerTaken     = "ISM0263"
	CodeNoCredential    = "ISM0264"
	CodeOtherHost       = "ISM0265"
	CodeDoorMissed      = "ISM0266"
	CodeOtherTLS        = "ISM0270"
	CodeRefused         = "ISM0271"
	CodeOutsideOnly     = "ISM0272"
	CodeNothingToShow   = "ISM0273"
	CodeNoCounter       = "ISM0280"
	CodeSilentCounter   = "ISM0281"
	CodeNamelessOutside = "ISM0285"
	CodeTwoScopes       = "ISM0232"
	CodeSubsetAway      = "ISM0290"

	CodeUnknownTrustDomain = "ISM0224"
	CodeShadowedRoute      = "ISM0225"
	CodeUndeclaredPort     = "ISM0226"
	CodeNoNamespace        = "ISM0227"
	CodeClosesConnections  = "ISM0228"
	CodeHostOwned          = "ISM0229"
	CodeJWTOnTCP           = "ISM0244"
	CodeForgeableHeaders   = "ISM0247"
	CodeSubsetBypassed     = "ISM0267"
	CodeStrictConflict     = "ISM0274"
	CodeEntryNameTaken     = "ISM0233"
	CodeExportNoSidecar    = "ISM0234"
	CodeEntryUnregistered  = "ISM0235"

	CodeDeprecated = "ISM0130"
	CodeSuspicious = "ISM0131"
	CodeAnnotation = "ISM0132"

	CodeAddressOwned = "ISM0133"

	CodeLostRestriction = "ISM0136"

	CodeUnenforcedGuard   = "ISM0150"
	CodeMeshConfigSkipped = "ISM0151"

	CodeExportNotGranted = "ISM0301"
	CodeExportInvalid    = "ISM0302"
	CodeExportReduced    = "ISM0303"
	CodeExportOverBudget = "ISM0304"
	CodeExportTooMany    = "ISM0305"
	CodeGrantNobody      = "ISM0306"
	CodeGrantElsewhere   = "ISM0307"
	CodeExportNoInbound  = "ISM0308"
	CodeTwoTelemetries   = "ISM0310"
	CodeImportNotGranted = "ISM0311"
	CodeImportInvalid    = "ISM0312"
	CodeImportReduced    = "ISM0313"
	CodeImportOverBudget = "ISM0314"
	CodeImportPatterns   = "ISM0315"
	CodeSharedSlots      = "ISM0340"
	CodeNoSink           = "ISM0316"
	CodeStaysOff         = "ISM0317"
	CodeNoLabel          = "ISM0318"
	CodeElsewhere        = "ISM0319"
	CodeDetached         = "ISM0320"
	CodeListener         = "ISM0321"
	CodeTwoAPIs          = "ISM0322"
	CodeBackendLocal     = "ISM0330"
	CodeExporterUnused   = "ISM0338"
	CodePolicyGap        = "ISM0357"
	CodeProxyRejected    = "ISM0291"
	CodeResourceRejected = "ISM0292"
)

// Code is what a code of findings means.
type Code struct {
	ID, Title string
	// Istio lists the codes of Istio's analyzer for the same problem, separated by ", "; empty if there are none.
	Istio string
	// About says what it means and what follows, Do what to do.
	About, Do string
}

// Codes are all of them, in order. docs/reference/findings.md is generated from this.
func Codes() []Code {
	return slices.Concat([]Code{
		{CodeUnknownField, "Unknown field", "IST0106", "The object has a field that its API does not define, usually a typo. The object is rejected.", "Correct the spelling. The finding suggests the closest field name."},
		{CodeNotSupported, "Not supported yet", "", "The API defines the field, value or kind, but Isthmus does not implement it. The object is rejected, so that nothing is silently ignored.", "Remove the field or the object. The reference page of each kind lists the supported fields."},
		{CodeDuplicate, "Duplicate object", "", "The input has two documents with the same kind, namespace and name. The input is rejected.", "Remove one of the two documents."},
		{CodeInvalid, "Invalid value", "IST0106, IST0125, IST0133", "A value has the wrong type, is out of range, or conflicts with another field of the object. The object is rejected, unless the finding is a warning.", "Change the value as the finding describes."},
		{CodeUnknownKind, "Unknown kind or API version", "", "Isthmus does not recognize the document's `kind` or `apiVersion`. The document is rejected.", "Correct `apiVersion` and `kind`."},
		{CodeUnreadable, "Unreadable input", "", "The input is not valid YAML or JSON, or it exceeds a limit on size, nesting or number of documents. The input is rejected.", "Correct the file near the reported line, or split it into several files."},
		{CodeExportNoService, "ServiceExport has no exportable Service", "IST0101", "No Service has the ServiceExport's name and namespace, or that Service is an ExternalName or has no TCP port. Nothing is exported.", "Create a Service that has a TCP port, or delete the ServiceExport."},
		{CodeProtocol, "Unknown appProtocol", "IST0118", "A Service port has an `appProtocol` that Isthmus does not recognize. Proxies treat the port as if it declared no protocol: they detect HTTP on each connection, unless detection is off or the port is a well-known TCP port.", "Set `appProtocol` to `http`, `grpc` or `tcp`."},
		{CodeProducer, "Exported routing rule exceeds its limits", "", "A cluster exports a service together with its routes or DestinationRules. One of them uses a field or value that an exporting cluster may not set, or changes requests that another cluster can receive without exporting the same change. An owner outside a boundary cannot decide responses either. Importing clusters clamp the value, or skip the field or the match. They ignore a resource that is invalid or too large. The service's exporters get this finding too.", "Change the resource in the exporting cluster, export the same request change from every exporter, or create the resource in the clients' cluster."},
		{CodeSlowFailover, "Timeout slows failover", "", "A DestinationRule sets a long `connectTimeout` or `http2KeepAlive`. New requests still avoid an unresponsive gateway or endpoint after about a second, but requests in flight wait longer for their retry.", "Keep `connectTimeout` at 10 s or below and remove `http2KeepAlive`, unless your network needs longer timeouts."},
		{CodePortConflict, "Exporting clusters disagree on a port's protocol", "IST0170", "Two clusters export the same service port with different protocols. The cluster that joined the federation first takes precedence, and the other gets no traffic on that port.", "Use the same protocol in both clusters, or different port numbers."},
		{CodeSkipped, "Not handled by the mesh", "", "The mesh skips objects that are not mesh configuration, and ports that are not TCP. It does not expose a NodePort or LoadBalancer Service outside the cluster.", "No change is needed."},
		{CodeSharedKnob, "Setting also applies to connection failures", "", "Envoy uses one set of outlier detection and retry limits for both error responses and connection failures. A DestinationRule that sets `outlierDetection`, `maxRetries` or `retryBudget` therefore also changes failover from unreachable endpoints.", "To eject unreachable endpoints sooner, tune `interval`, `baseEjectionTime` and `maxEjectionPercent`. Remove `maxRetries` and `retryBudget` unless you need them."},
		{CodeNoEffect, "Field has no effect", "", "The field is valid, but has no effect, usually because of another field of the object.", "Change or remove the field, as the finding describes."},
		{CodeForeignEndpoint, "Endpoint in another namespace gets plaintext", "", "A Service lists a pod of another namespace, and no Service of that namespace selects the pod on the same ports. The pod's sidecar accepts no mTLS there, so clients use plaintext, which fails under STRICT.", "Create a Service in the pod's namespace that selects it, with the same target ports and protocols."},
		{CodeNoRule, "Policy has no rules", "", "A DENY, AUDIT or CUSTOM AuthorizationPolicy has no `rules`, or a RequestAuthentication has no `jwtRules`. The object has no effect.", "Add rules. In an AuthorizationPolicy, the empty rule `{}` matches all traffic."},
		{CodeSidecarsMutual, "mTLS mode DISABLE behaves like PERMISSIVE", "", "A PeerAuthentication sets mode DISABLE. The workload accepts plaintext, but sidecars keep using mTLS with each other.", "No change is needed."},
		{CodeClosed, "Object is invalid, so only its restrictions apply", "", "The stored object is invalid and has no earlier valid version. What is enforced then depends on its kind. An AuthorizationPolicy denies all traffic to the workloads that it selects, unless it is an AUDIT or dry-run policy. A PeerAuthentication enforces only the settings that require STRICT mTLS. A Sidecar enforces its valid egress hosts, and REGISTRY_ONLY if it sets that mode. In MeshSettings, only the valid fields apply. A RequestAuthentication enforces its valid JWT rules, and rejects JWTs for its invalid rules. If none of its rules can be read, it denies every request. A BackendTLSPolicy fails the requests from Gateways to its targets. A DestinationRule that demands TLS enforces its valid fields, and closes its host if a TLS setting is lost.", "Correct the errors that the object's other findings name, or delete the object."},
		{CodeNotGranted, "Namespace is not granted for export", "", "A cluster may export only from the namespaces that the federation document grants it. The ServiceExport is in another namespace, so the service is not exported.", "Run `isthmus cluster grant CLUSTER NAMESPACE` on the authority cluster, or export from a granted namespace."},
		{CodeLongName, "Service name is too long to export", "", "East-west gateways route by SNI, which allows 253 bytes in total and 63 per label. The service's name does not fit, so the ServiceExport is rejected.", "Shorten the name of the service or its namespace."},
		{CodeNoHost, "Host not found", "IST0101, IST0174", "A VirtualService or DestinationRule refers to a host that no Service, import or ServiceEntry defines. The object has no effect for that host.", "Correct the host name, or create the Service or ServiceEntry."},
		{CodeNoDestination, "Route destination not found", "IST0101", "A route's destination does not exist, or `exportTo` hides it from the route's clients. Requests to it get 503.", "Correct the host name, create the Service, or add the missing namespace to `exportTo`."},
		{CodeNoSubset, "Subset not found", "IST0101", "A route refers to a subset that no applicable DestinationRule defines. Requests to it get 503.", "Define the subset in a DestinationRule in the client's namespace, the service's namespace or the root namespace."},
		{CodeNoPort, "Port not found", "IST0101, IST0112", "A route refers to a port that the host does not have. A destination without `port` uses the port that the client called, unless the host has only one. If the port is in a destination, requests to that destination get 503. If it is in a match, the match selects no traffic.", "Set a port of the Service."},
		{CodeNoProtocol, "Route type does not match the port's protocol", "", "`http` routes apply to HTTP and gRPC ports, and `tcp` and `tls` routes to the other ports. A port that declares no protocol takes both kinds, unless detection is off or it is a well-known TCP port such as 3306. The host or Gateway has no port for this kind of route, so the routes have no effect.", "Name the port after its protocol (`http-…`, `grpc-…`, `tcp-…`), set `appProtocol`, or use the other route type."},
		{CodeUnreachable, "Unreachable route", "IST0130", "Routes are evaluated in order, and an earlier route matches all of this route's traffic. This route is never used.", "Move the route earlier, or remove it."},
		{CodeIneffective, "Unreachable match", "IST0131", "An earlier match already covers all traffic of this match, for example with a shorter prefix or fewer conditions. This match is never used.", "Remove the match, or move it earlier."},
		{CodeDoubled, "Conflicting DestinationRules", "", "Several DestinationRules in one namespace define the same subset, or a `trafficPolicy`, for one host. They are merged, and the oldest definition takes precedence.", "Define each subset and the `trafficPolicy` once."},
		{CodeSelectsNothing, "Subset has no endpoints", "IST0173", "No endpoint of the host has the subset's labels. Requests to the subset get 503.", "Correct the labels. The finding lists the values that the endpoints have."},
		{CodeSubsetAway, "Subset has endpoints only in other clusters", "", "A route sends requests for a short or `cluster.local` name to a subset with no local endpoints. Those names reach only endpoints in the client's cluster, so the requests get 503.", "Have clients call the service's `clusterset.local` name. The same VirtualService applies to it."},
		{CodeNoRegion, "Unknown region", "", "`localityLbSetting` refers to a region that no member cluster is in. That entry matches no client or endpoint.", "Use a region that `isthmus cluster list` shows."},
		{CodeOwnCallersOnly, "Rule applies only to its own namespace", "", "A DestinationRule is in neither the service's namespace nor the root namespace, or a ServiceEntry outside the root namespace redirects an address range. The rule or range applies only to clients in its own namespace. `defaultDestinationRuleExportTo` can limit a boundary in the same way.", "To apply it to all clients, move the object to the root namespace, or a DestinationRule to the service's namespace. For a boundary, set `exportTo`."},
		{CodeReservedPort, "Target port is reserved for the sidecar", "", "A Service targets a port on which the sidecar listens: 15001, 15006, 15020, 15021, 15053 or 15054. No traffic reaches the application on that port.", "Make the application listen on another port."},
		{CodeProducerUnused, "Exported routes are ignored", "", "Another cluster exports routes for a service that also has endpoints in this cluster. This cluster ignores those routes, so that no other cluster can redirect traffic within this cluster.", "To follow the routes, annotate this cluster's ServiceExport with `isthmus.dev/accept-routes-from: CLUSTER`. To route this cluster's clients differently, create a VirtualService in this cluster."},
		{CodePoliciesDiffer, "Exported traffic policy is ignored", "", "The clusters that export a host set different connection pool or outlier detection values. Their endpoints share the traffic, because they are at the same distance or a DestinationRule mixes them. They are therefore in one Envoy cluster, which can have only one set of values. The values that differ are ignored.", "Create a DestinationRule in this cluster. It applies to the endpoints of all clusters."},
		{CodeGuardsNothing, "Selector matches no workload", "IST0101, IST0127", "The object's selector matches no workload that has a proxy, or a PeerAuthentication in the root namespace has a selector. The object has no effect.", "Correct the labels or the namespace, or enable sidecar injection for the pods."},
		{CodeTwoForms, "Conflicting PeerAuthentications", "", "Several PeerAuthentications select the same workloads. The oldest applies, and the others have no effect.", "Keep one of them."},
		{CodeHTTPOnly, "AuthorizationPolicy uses an HTTP field on a TCP port", "IST0133", "A rule matches on hosts, methods, paths, headers or JWT claims, but it also applies to a TCP port of a selected workload. As in Istio, an ALLOW rule then allows nothing on that port. A DENY rule ignores the HTTP fields there, so it denies more than intended. A port that declares no protocol counts as TCP only if detection is off or it is a well-known TCP port. A gateway's ports have the protocols of its Gateways.", "Limit the rule to HTTP ports with `to.operation.ports`, and add a separate rule for TCP ports."},
		{CodeOwnClusterOnly, "AuthorizationPolicy allows only local clients", "", "The service is exported, but an ALLOW rule lists only sources without a trust domain: `cluster.local`, a namespace, a service account or `*`. These match only workloads in this cluster, so the rule allows no client in another cluster.", "Add the principal `<cluster>.<federation>/ns/<namespace>/sa/<account>` for one cluster, or `<federation>/ns/<namespace>/sa/<account>` for any member."},
		{CodeOfGateway, "ServiceEntry points to an east-west gateway", "", "A ServiceEntry lists the address of a member's east-west gateway. Only the federation controls access to those gateways, so this is an error.", "Refer to services in other clusters by their `clusterset.local` name."},
		{CodeNoTokens, "JWT condition without a RequestAuthentication", "IST0149", "An AuthorizationPolicy or gateway route matches on a request principal or JWT claim, but no RequestAuthentication selects the workload. Requests to that workload therefore have no request principal and no claims. An ALLOW rule with such a condition allows nothing, a DENY rule denies nothing, and a route gets no traffic.", "Apply a RequestAuthentication that selects the same workloads."},
		{CodeNoKeys, "JWKS cannot be fetched", "", "The control plane cannot fetch an issuer's public keys. Previously fetched keys stay in use, also after a restart. If no keys were ever fetched, every JWT from the issuer is rejected, while requests without a JWT still pass.", "Fix the cause that the finding reports, or put the keys into `jwks`."},
		{CodeNoProvider, "External authorization provider not found", "", "A CUSTOM AuthorizationPolicy refers to a provider that MeshSettings does not define, or whose service does not exist. If the provider is not defined, all matching traffic is denied. If its service does not exist, matching requests are denied unless `failOpen` is set.", "Add the provider to `extensionProviders` in MeshSettings, or create its Service."},
		{CodeAsksHTTP, "CUSTOM AuthorizationPolicy matches a TCP port", "", "External authorization supports only HTTP and gRPC, so matching TCP connections are denied.", "Limit the policy to HTTP ports with `to.operation.ports`."},
		{CodeNobody, "Route can never match", "", "`destinationSubnets` does not contain the host's virtual IP, or a VirtualService has no hosts and nothing delegates to it. The route has no effect.", "Change the match or the hosts as the finding describes, or remove the route."},
		{CodeNoDelegate, "Invalid delegate", "", "The delegate VirtualService does not exist, has its own hosts, is not exported to the root's namespace, is too large, or matches requests that the delegating route does not. The affected routes are ignored, and requests fall through to the next route.", "Correct the delegate's name or matches, and remove its `hosts`."},
		{CodeNoGateway, "Gateway not found", "IST0101, IST0165", "A VirtualService or a Gateway API route is bound to a Gateway that does not exist. Its routes get no traffic from that Gateway.", "Create the Gateway, or correct the name. Use `NAMESPACE/NAME` for a Gateway in another namespace."},
		{CodeNotServed, "Gateway does not serve the host", "IST0132", "No server of the bound Gateways lists a host of the VirtualService, a bound Gateway lists none of its hosts, or `exportTo` hides the VirtualService from the Gateway. The host is not served.", "Add the host to a server of the Gateway, correct the host, or add the missing namespace to `exportTo`."},
		{CodeNobodyListens, "Gateway selects no gateway workload", "IST0101", "No ingress or egress gateway in this cluster matches the Gateway's selector, so the Gateway has no effect. A gateway in a team's namespace serves only the Gateways of that namespace.", "Correct the selector, or start a gateway with those labels. On Kubernetes, the Helm values `ingress.enabled` and `egress.enabled` install one. Do not use them during a move from Istio, whose gateways move in place."},
		{CodeNoCredential, "Gateway credential not found", "IST0101, IST0161", "The secret in `credentialName` is not in the gateway's namespace, is invalid, cannot be read, or has no CA to verify client certificates. The Gateway server that uses the secret accepts no connections, unless the gateway still has the last valid content of a Kubernetes Secret. Other servers on the port are unaffected.", "Create the secret in the namespace of the gateway's pods, with kubectl, cert-manager or `isthmus secret create tls NAME --cert FILE --key FILE`. For mutual TLS, add `ca.crt` or `--ca FILE`."},
		{CodeOtherHost, "Gateway certificate does not cover a host", "IST0161", "A server's certificate is not valid for one of the server's hosts. Clients reject it for that host.", "Use a certificate that lists the host as a subject alternative name."},
		{CodeDoorMissed, "Service does not target the Gateway's port", "IST0162", "Clients reach a gateway through a Service that selects it. No such Service exists, or none of its ports leads to the Gateway's port, so clients cannot reach the server.", "Add the port number of the Gateway's server to the gateway's Service. Outside Kubernetes, it must be the `targetPort`."},
		{CodeOtherTLS, "TLS mode does not fit the destination", "", "A DestinationRule sets ISTIO_MUTUAL for servers without a sidecar, or another mode for a `clusterset.local` name. With `strictGuards`, those servers get no traffic. Traffic to the `clusterset.local` name uses mTLS.", "Give the pods a sidecar, or remove `tls`. For an external service, set mode SIMPLE or MUTUAL. For a `clusterset.local` name, remove `tls`."},
		{CodeRefused, "Rejected field", "IST0002, IST0133", "The API defines the field, but Isthmus does not accept it: either the field has no effect even in Istio, or it does not fit the design of Isthmus. The object is rejected, and the finding gives the reason.", "Use the alternative that the finding suggests, or remove the field."},
		{CodeOutsideOnly, "Field applies only to traffic without mTLS", "", "A DestinationRule sets `proxyProtocol` or `useClientProtocol` for a host that clients call with mTLS. Sidecars choose their own protocol with each other, so the field has no effect.", "Remove the field."},
		{CodeNothingToShow, "Credential for TLS origination not found", "IST0101", "The secret in `credentialName` is missing or unusable in the namespace of the selected workloads, so they cannot reach the host. A sidecar on Kubernetes reads the Secret itself, and reports problems in its log. For a BackendTLSPolicy, an entry of `caCertificateRefs` is not a ConfigMap with CAs in `ca.crt`.", "Run `isthmus secret create tls NAME --cert FILE --key FILE -n NAMESPACE`. To verify the server with a private CA, add `--ca FILE`. On Kubernetes, allow the pod's service account to list and watch the Secret. For a BackendTLSPolicy, create or correct the ConfigMap."},
		{CodeNoCounter, "Rate limit server not found", "", "`shared.server` of a RateLimit is not a gRPC port of a local or imported service. Sidecars behave as the RateLimit's `onFailure` field specifies. By default, each sidecar enforces the limit by itself.", "Correct the name or the port, create the Service, or export it from its cluster."},
		{CodeSilentCounter, "Rate limit server is unreachable", "", "The server of a shared RateLimit has no healthy endpoint, or its cluster is unreachable. Sidecars behave as the RateLimit's `onFailure` field specifies. By default, each sidecar enforces the limit by itself.", "Restart the server, and check its endpoints with `isthmus service list`. Sidecars resume using it automatically."},
		{CodeNamelessOutside, "AuthorizationPolicy allows no ingress traffic", "", "An ALLOW policy lists only mesh identities. It also applies to an ingress gateway, because its selector matches the gateway or because it is in the root namespace. External clients have no mesh identity, so they are denied unless another policy allows them.", "Narrow the selector, or add a policy for the gateway that allows by IP address, host, path or JWT."},
		{CodeExportNotGranted, "Not exported: namespace is not granted", "", "This cluster is not allowed to export from the service's namespace, so the service is omitted from its catalogue.", "Run `isthmus cluster grant CLUSTER NAMESPACE` on the authority cluster, or export from a granted namespace."},
		{CodeExportInvalid, "Not exported: service cannot be encoded", "", "The service cannot be encoded in the cluster's catalogue, so it is not exported.", "Change the service as the finding describes, or unexport it."},
		{CodeExportReduced, "Exported with fewer slots", "", "Each cluster has an export budget: a limit on ports × slots × subsets, summed over its exported services. This cluster exceeds its budget. Other clusters use only one slot per port and subset of this service.", "Unexport unused services, or reduce the ports or subsets of the largest ones."},
		{CodeExportOverBudget, "Not exported: export budget exceeded", "", "This cluster exceeds its export budget (see [ISM0303](#ism0303)) even with one slot per port and subset. This service is not exported.", "Unexport unused services, or reduce the ports or subsets of the largest ones."},
		{CodeExportTooMany, "Not exported: the catalogue is full", "", "The cluster's catalogue has reached its limit on services or bytes. This service is not exported.", "Unexport unused services."},
		{CodeGrantNobody, "ObserverGrant lists an unknown cluster", "", "An ObserverGrant lists a cluster that is not another member of the federation. The entry has no effect now, but it will apply to a cluster that joins under that name.", "Correct the name, or remove it."},
		{CodeGrantElsewhere, "ObserverGrant is outside the root namespace", "", "The ObserverGrant is not in a root namespace: `isthmus-system` or `istio-system`, unless MeshSettings sets another. It has no effect.", "Move it to the root namespace."},
		{CodeExportNoInbound, "Not exported: other clusters cannot reach this one", "", "The cluster has no east-west gateway address, or no member can connect to it. It can import services, but other clusters cannot call its own.", "Expose the gateway and run `isthmus cluster set-gateway HOST:PORT`. Behind NAT, run `isthmus cluster set-gateway --via HUB`."},
		{CodeImportNotGranted, "Not imported: namespace is not granted", "", "The exporting cluster is not allowed to export from the service's namespace, so this cluster does not import the service from it.", "Grant the namespace on the authority cluster, or unexport the service in the exporting cluster."},
		{CodeImportInvalid, "Not imported: service cannot be decoded", "", "This cluster cannot decode the service in the exporting cluster's catalogue, so it does not import it.", "Run the same Isthmus version in both clusters."},
		{CodeImportReduced, "Imported with fewer slots", "", "The exporting cluster exceeds its export budget: a limit on ports × slots × subsets, summed over its exported services. This cluster uses only one slot, and so one pod, per port and subset of this service.", "In the exporting cluster, unexport unused services, or reduce the ports or subsets of the largest ones."},
		{CodeImportOverBudget, "Not imported: export budget exceeded", "", "The exporting cluster exceeds its export budget (see [ISM0313](#ism0313)) even with one slot per port and subset. This cluster does not import this service from that cluster.", "In the exporting cluster, unexport unused services, or reduce the ports or subsets of the largest ones."},
		{CodeImportPatterns, "Exported routes have too many regular expressions", "", "The regular expressions in all the routes that one cluster exports exceed a limit on their total size. This cluster ignores the exported routing rules of this service.", "In the exporting cluster, use prefix or exact matches instead."},
	}, tenancyCodes(), migrationCodes(), telemetryCodes(), admissionCodes(), analyzerCodes())
}

// telemetryCodes are those about how calls are told about.
func telemetryCodes() []Code {
	return []Code{
		{CodeTwoTelemetries, "Conflicting Telemetries", "IST0159, IST0160", "Several Telemetries in one namespace select the same workloads. As in Istio, the oldest applies, and the others have no effect on those workloads.", "Merge them into one Telemetry."},
		{CodeNoSink, "Telemetry provider not found", "", "A Telemetry refers to a provider that is neither in `extensionProviders` of MeshSettings nor the built-in `envoy`. Access logs for that provider are not written. Spans still go to the control plane.", "Correct the name, or add the provider to MeshSettings."},
		{CodeStaysOff, "Access logs stay off", "", "A mesh-wide or namespace-wide Telemetry sets `disabled: true`, and this Telemetry does not override it. As in Istio, access logs stay off.", "Set `disabled: false` next to `providers`."},
		{CodeNoLabel, "Unknown metric label", "", "A Telemetry removes a label that no metric has. The override has no effect.", "Correct the label name, or remove the override."},
		{CodeElsewhere, "Traffic distribution differs from the prediction", "", "Over the last minute, a workload's requests were not distributed as Isthmus predicts from the configuration and endpoint health. The difference is more than two percentage points, and too large to be random. The usual cause is that the workload's sidecar ejected endpoints through outlier detection.", "Run `isthmus explain service` for the reasons, and `isthmus proxy config endpoint` for the sidecar's view of its endpoints."},
		{
			CodeSharedSlots, "Consistent hashing cannot choose a pod", "",
			"An exporting cluster puts several pods of a service behind one slot, and does not list them. " +
				"Requests with the same hash key can then reach different pods. This affects a service with more than 32 pods " +
				"if pods × ports exceeds 4,096. " +
				"Over all services of one exporter, those pods × ports × subsets are limited to 100,000.",
			"Give the Service fewer ports or pods.",
		},
	}
}

// tenancyCodes are those about names that several namespaces or trust domains share.
func tenancyCodes() []Code {
	return []Code{
		{CodeTwoRoutings, "Conflicting VirtualServices", "IST0109", "Several VirtualServices in one namespace route the same host. The oldest applies, and the others have no effect on that host.", "Merge the routes for the host into one VirtualService."},
		{CodeOtherRoot, "istio-system is not the root namespace", "", "The object is in `istio-system`, but `rootNamespace` in MeshSettings is another namespace. The object applies only to gateways and to workloads in `istio-system`.", "Move the object to the root namespace, or change or remove `rootNamespace` in MeshSettings."},
		{CodeSecondEntry, "ServiceEntry host or address is already defined", "IST0177", "Another object defines the same host or address as a ServiceEntry. A Service or pod always takes precedence, then an entry in the client's namespace, then one in a root namespace, then the oldest entry that is exported to the client. ServiceEntries in one namespace merge if they agree on `resolution`, `workloadSelector`, `addresses` and `exportTo`.", "Remove the host or address from one of the two objects, or limit the ServiceEntries with `exportTo`."},
		{CodeAddressOwned, "Endpoint address belongs to another object", "", "A WorkloadEntry or an EndpointSlice lists an address that belongs to a Service, or to another namespace's pod, machine or ServiceEntry. Clients that connect to the address reach its owner. The addresses of Services, and of other namespaces' pods and machines, are also not exported. See [the order of precedence](namespaces.md).", "Correct the address, or create the Service and its ServiceExport in the owner's namespace."},
		{CodeServerTaken, "Conflicting Gateway servers", "IST0145", "Several servers of one gateway claim the same host and port, or different protocols on one port. The oldest Gateway takes precedence, and the other server is ignored. If another namespace already routes a host, a newer Gateway also cannot redirect that host or claim its SNI. On Kubernetes, a server is also ignored if it uses a port of the gateway's agent or binds an address that the pod does not have.", "Serve the host in one Gateway, or use another port."},
		{CodeHostOwned, "Host belongs to another namespace", "", "`hostOwners` in MeshSettings reserves the host for other namespaces, or a ServiceEntry in a root namespace defines it. Or a VirtualService would take or answer the traffic of another namespace's Service. The object still applies to the clients of its own namespace. A shared gateway ignores it for a reserved host. See [Host owners](namespaces.md#host-owners).", "Use another host, limit the object with `exportTo`, or have its namespace listed for the host in `hostOwners`."},
		{CodeTwoScopes, "Conflicting Sidecars", "IST0110, IST0111", "Several Sidecars select the same workloads. The oldest applies, and the others have no effect on those workloads.", "Keep only one of the Sidecars, or change their selectors so that they select different workloads."},
		{CodeUnknownTrustDomain, "Principal has an unknown trust domain", "", "An AuthorizationPolicy refers to a trust domain that is not a federation member, a trust-domain link or an alias. No client can have an identity in that trust domain, so the principal matches no client.", "Use `cluster.local` for this cluster, or add a former trust domain to `trustDomainAliases` in MeshSettings."},
		{CodeShadowedRoute, "Route is shadowed by another namespace", "IST0109", "Another namespace routes the same host and takes precedence, so some or all of the host's traffic does not reach this route. This happens when the other namespace has an older route, contains the Gateway, or has its own ServiceEntry for its clients. See [the order of precedence](namespaces.md).", "Use another host or match, or limit the VirtualService with `exportTo`. To share a host at a gateway, list `NAMESPACE/HOST` for each namespace in one Gateway, or admit the namespaces in its `allowedRoutes`."},
	}
}

// admissionCodes are about objects that are stored although they do not apply as written.
func admissionCodes() []Code {
	return []Code{
		{CodeLastValid, "Last valid version stays in force", "", "Kubernetes stored an invalid version of the object, for example while the validating webhook was unreachable. The control plane keeps enforcing the last valid version that it saw, also after a restart.", "Correct the errors that the object's other findings name. Deleting the object removes the last valid version too."},
		{CodeProxyRejected, "Envoy rejected the object", "", "The object passed validation, but the Envoy of the named proxies rejected it. It is disabled in those proxies, and other objects keep working. Routes are ignored. A DestinationRule loses its connection pool, outlier detection and load balancer settings. A Gateway's TLS and TCP servers on the affected port are closed. An ALLOW policy allows nothing. A DENY or CUSTOM policy, a RequestAuthentication, and a RateLimit that fails closed deny everything. Other RateLimits, AUDIT policies and dry runs are ignored.", "Correct what Envoy's error names, or delete the object. Every edit is tried again. Report the error as a bug, because validation should have found it."},
		{CodeResourceRejected, "Envoy rejected the object's listener or cluster", "", "Envoy rejected a Gateway's port or a DestinationRule's Envoy cluster, and disabling objects does not help. For example, another process uses the port. The proxy keeps the previous version of that listener or cluster, if it has one.", "Correct what Envoy's error names, or delete the object."},
		{CodeNoTarget, "Policy with targetRefs selects no workload", "", "`targetRef` or `targetRefs` names a Gateway that does not exist in the policy's namespace, or that has no Isthmus proxies of its own. Or it names another kind, which needs a waypoint. Isthmus runs no waypoints, and sidecars ignore such a target, as in Istio.", "Use `selector.matchLabels` to apply the policy to sidecars, or target a Gateway of class `isthmus` from its namespace."},
		{CodeListenerIgnored, "Sidecar listener setting is ignored", "", "An `ingress` or `egress` listener of a Sidecar needs something that Isthmus lacks, such as a Unix socket or an HTTP proxy port. That listener or field is ignored, and the rest of the Sidecar applies.", "Change the listener as the finding describes."},
	}
}

// analyzerCodes are further counterparts of Istio's analyzer messages.
func analyzerCodes() []Code {
	return []Code{
		{CodeDeprecated, "Deprecated field", "IST0002, IST0133", "The object uses a field that Istio has deprecated. The field still works.", "Use the replacement that the finding names."},
		{CodeSuspicious, "Valid but probably unintended", "IST0133", "A value is valid but rarely does what its author intends. Examples are a selector without labels, a duplicate list entry, an IP address as SNI, and a private key in `jwks`. The object is accepted.", "Change the value as the finding describes."},
		{CodeUnenforcedGuard, "Nothing would enforce the policy", "",
			"An AuthorizationPolicy or RequestAuthentication targets a waypoint, or a kind such as Service that needs one. " +
				"Isthmus runs no waypoints. On Kubernetes, it [denies the pods](../security.md#unenforced-guards) that the policy protects.",
			"Write the policy with `selector.matchLabels`. Then delete this one, or annotate it with `isthmus.dev/waive-guard=true`."},
		{CodeMeshConfigSkipped, "Field of Istio's MeshConfig is skipped", "",
			"The field asks for what Isthmus does anyway, concerns Istio's own components, or is configured elsewhere.",
			"Follow the [note on the field](meshsettings.md#other-fields-of-meshconfig). You can keep the field or remove it."},
		{CodeLostRestriction, "Restriction is misspelt or misplaced", "",
			"A key resembles a [setting that restricts access](ports.md#isthmus-settings), such as `isthmus.dev/export-to`, but is misspelt, " +
				"is a label, or is on the wrong kind. It restricts nothing. An edit that adds or changes the key is rejected. " +
				"A stored object that has it stays in force, with a warning.",
			"Write the annotation as the finding shows, or remove the key."},
		{CodeAnnotation, "Annotation has no effect", "IST0107, IST0108, IST0135, IST0136", "A Service has an `istio.io` annotation that is unknown, belongs on another kind, or is not read by Isthmus. Or an [`isthmus.dev` label or annotation](ports.md#isthmus-settings) is unknown, is in the wrong place, has a bad value, or is overridden by a field. It is ignored.", "Correct the name or the value, move the annotation to the kind that the finding names, or remove it."},
		{CodeUndeclaredPort, "Policy closes an undeclared port to other protocols", "IST0118", "A port declares no protocol, so proxies detect HTTP on each connection. An AuthorizationPolicy with HTTP conditions, a CUSTOM policy, a RateLimit, or a RequestAuthentication that copies claims into headers denies the connections that are not HTTP. HTTP traffic is unaffected.", "If the port serves only HTTP, name it `http-…` or set `appProtocol`. Otherwise name it `tcp-…`, and limit the policy to the HTTP ports."},
		{CodeNoNamespace, "Source namespace not found", "IST0101", "An AuthorizationPolicy lists a source namespace that has no workload or Service in this cluster. The source matches no client here. The finding is a warning if the name looks like a typo.", "Correct the name. No change is needed if the namespace's workloads start later."},
		{CodeClosesConnections, "Change closes open connections", "", "The change replaces a filter chain or a listener of Envoy, which closes the connections that use it after 30 s. HTTP requests that finish in that time succeed, and clients can reconnect at once. `isthmus apply`, `analyze` and `delete` report this for a change, whether or not such connections are open. See [the list of such changes](http.md#rule-changes-and-open-connections).", "Make the change when the named clients can reconnect."},
		{CodeJWTOnTCP, "RequestAuthentication selects a TCP workload", "", "All ports of a selected workload are TCP. JWTs are verified only in HTTP requests, so the RequestAuthentication has no effect on that workload.", "If a port serves HTTP, name it `http-…` or set `appProtocol`. Otherwise protect it with an AuthorizationPolicy on client identities."},
		{CodeForgeableHeaders, "Headers can be forged on an undeclared port", "IST0118", "On a port that declares no protocol, a connection that is not recognized as HTTP reaches the application unchanged, unless a policy denies it. A client can hide a request in one, with its own `x-forwarded-client-cert`.", "Name the port `http-…` or `tcp-…`, or set `appProtocol`."},
		{CodeSubsetBypassed, "Gateway route bypasses subset routing", "IST0140", "A gateway route sends requests to a whole service, while another VirtualService routes that service to subsets. As in Istio, the other VirtualService applies only to sidecars, so the gateway's requests go to all endpoints.", "To split the gateway's requests too, add the subsets and weights to the gateway's route."},
		{CodeEntryNameTaken, "WorkloadEntry has the name of a pod", "", "A pod in the WorkloadEntry's namespace has the same name. The mesh identifies workloads by namespace and name, so it uses the pod and ignores the WorkloadEntry while the pod exists.", "Give the WorkloadEntry, or the workload on the machine, another name."},
		{CodeExportNoSidecar, "Exported Service selects a WorkloadEntry without a sidecar", "", "Traffic between clusters uses mTLS, which a sidecar or the edge proxy must terminate. The WorkloadEntry has no sidecar and the cluster runs no edge proxy, so only clients in this cluster reach it. Other clusters use the service's other endpoints.", "Enroll the machine and give the workload a sidecar. On Kubernetes, you can enable the edge proxy instead."},
		{CodeEntryUnregistered, "No machine has registered the WorkloadEntry", "", "The WorkloadEntry declares a sidecar, by `serviceAccount` or by the label `security.istio.io/tlsMode: istio`. It receives no traffic until an enrolled machine registers a workload with its name and address, and that workload's sidecar reports it ready.", "Enroll the machine and add the workload. If the workload has no sidecar, remove `serviceAccount` or set the label `security.istio.io/tlsMode: disabled`."},
		{CodeDetached, "Route is not attached", "", "A Gateway API route has no effect at one of its parents. The parent lacks the port or listener, its `allowedRoutes` exclude the route, or their hostnames do not overlap.", "Correct `parentRefs` or `hostnames`, or change the Gateway's listener."},
		{CodeListener, "Gateway API listener is not served", "", "A listener conflicts with another, uses an unsupported protocol or route kind, or names a Secret that is missing, invalid or not granted. The Gateway's other listeners continue. A ListenerSet is served only if its Gateway's `allowedListeners` admit it. A Gateway of another controller's class is ignored altogether.", "Correct the listener, or create the Secret or the ReferenceGrant."},
		{
			CodeBackendLocal, "Route's backend does not span clusters", "",
			"An exported service routes to another Service of its namespace, as in a canary release, and that Service is not exported. " +
				"Its share of the requests does not fail over, and other clusters send that share to the exported service's own endpoints. " +
				"An importing cluster does the same if it has its own endpoints for the backend.",
			"Create a ServiceExport for each backend. In an importing cluster with endpoints, create the route there too, " +
				"or annotate the ServiceExport with `isthmus.dev/accept-routes-from: CLUSTER`.",
		},
		{
			CodeExporterUnused, "Name or route cannot use an exporter", "",
			"A cluster exports the service, but this cluster's clients do not fail over to it. Its port has another number or protocol, " +
				"or a route leads only to backends that it does not export and cannot fall back on the service there.",
			"Give the port the same number and protocol in every cluster, and export the route's backends from each.",
		},
		{
			CodePolicyGap, "Only some exporters restrict a service", "",
			"One cluster that exports the service has an ALLOW policy for its pods and another has none, or one has a DENY or CUSTOM " +
				"policy or a RequestAuthentication that another lacks. A client that the first denies is served whenever it reaches the " +
				"second. The rules of two ALLOW policies are not compared, and exporters without pods are ignored. " +
				"The ServiceExport has the condition `PoliciesDiffer`.",
			"Apply the policies in every cluster that exports the service. If the difference is intended, annotate the ServiceExport " +
				"in both clusters with `isthmus.dev/waive-policy-gap: \"true\"`.",
		},
		{
			"ISM0339", "Hub is outside a boundary", "",
			"A boundary allows a [member behind a hub](../tasks/behind-nat.md), but not that hub. A boundary restricts only endpoints, " +
				"so the member's traffic still passes through the hub. The hub sees service names and traffic volumes, but no plaintext.",
			"Run `isthmus cluster set-gateway --via HUB` in the member with hubs inside the boundary, or exclude the member.",
		},
		{
			"ISM0358", "Canary misses the short name", "",
			"A route chooses versions only for a service's `clusterset.local` name, and this cluster also has the Service. " +
				"Clients of the short name or the `cluster.local` name reach every version, even one with weight 0. " +
				"A split between clusters is not reported.",
			"Write the route and the DestinationRule for the short name, which covers both names.",
		},
		{CodeTwoAPIs, "VirtualService and Gateway API route for one host", "", "A VirtualService and an HTTPRoute or GRPCRoute route the same service. For the clients that both apply to, the VirtualService has no effect on that host, on any port.", "Keep the host's routes in one of the two APIs."},
		{"ISM0248", "IP ranges cover only one family", "",
			"An AuthorizationPolicy selects dual-stack pods, and lists only IPv4 or only IPv6 ranges. " +
				"Or it selects IPv6 pods, and lists only IPv4 ranges in `ipBlocks`. " +
				"Connections of the other family match none of them, so they evade a DENY rule.",
			"Add the ranges of the other family to the same policy."},
		{CodeStrictConflict, "TLS mode conflicts with STRICT mTLS", "IST0113", "A DestinationRule sets the TLS mode DISABLE, SIMPLE or MUTUAL for endpoints that require mTLS. Clients then connect without their mesh certificate, and the server's sidecar closes the connection.", "Remove `tls` or set `mode: ISTIO_MUTUAL`. Or make the server's port PERMISSIVE in a PeerAuthentication."},
	}
}
