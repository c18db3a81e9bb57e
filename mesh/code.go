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

	CodeExportNotGranted = "ISM0301"
	CodeExportInvalid    = "ISM0302"
	CodeExportReduced    = "ISM0303"
	CodeExportOverBudget = "ISM0304"
	CodeExportTooMany    = "ISM0305"
	CodeGrantNobody      = "ISM0306"
	CodeGrantElsewhere   = "ISM0307"
	CodeTwoTelemetries   = "ISM0310"
	CodeImportNotGranted = "ISM0311"
	CodeImportInvalid    = "ISM0312"
	CodeImportReduced    = "ISM0313"
	CodeImportOverBudget = "ISM0314"
	CodeImportPatterns   = "ISM0315"
	CodeNoSink           = "ISM0316"
	CodeStaysOff         = "ISM0317"
	CodeNoLabel          = "ISM0318"
	CodeElsewhere        = "ISM0319"
)

// Code is what a code of findings means.
type Code struct {
	ID, Title string
	// Istio is the code of Istio's analyzer for the same, if it has one.
	Istio string
	// About says what it means and what follows, Do what to do.
	About, Do string
}

// Codes are all of them, in order. The pages of docs/reference/findings are made of this.
func Codes() []Code {
	return slices.Concat([]Code{
		{CodeUnknownField, "The API has no such field", "IST0106", "A misspelt field would have no effect in silence, so the object is refused.", "Correct the spelling; the finding suggests the nearest name."},
		{CodeNotSupported, "Not supported yet", "", "The API has the field, value or kind, and this version does not act on it. Nothing is accepted that has no effect, so the object is refused.", "Leave it out, or wait for the version that acts on it; docs/reference lists what each kind can."},
		{CodeDuplicate, "Two documents for one object", "", "The second document would replace the first, and which one is meant cannot be told.", "Remove one of the two."},
		{CodeInvalid, "A value that cannot be right", "IST0106", "The value is of another shape, out of its range, or contradicts another of the same object.", "Change it as the finding says."},
		{CodeUnknownKind, "No such kind or version", "", "The kind or its version is none that is read.", "Correct apiVersion and kind."},
		{CodeUnreadable, "Not YAML, or beyond a bound", "", "The file cannot be read: it is no YAML or JSON, or it is larger, deeper or has more values than is read.", "Correct the file near the line, or split it."},
		{CodeExportNoService, "An export without its Service", "IST0101", "A ServiceExport exports the Service of its own name and namespace, and there is none.", "Apply the Service, or delete the export."},
		{CodeProtocol, "An unknown application protocol", "IST0118", "appProtocol is none that is known, so the port is carried as plain TCP: its requests are not routed one by one.", "Use http, grpc or tcp."},
		{CodeProducer, "A rule of another cluster goes too far", "", "What comes along with an export may say little for other clusters: routes of the exported host, within bounds. The rule, or what goes beyond, is left out here.", "The operators of the exporting cluster can change it."},
		{CodeSlowFailover, "Leaving a frozen peer takes longer", "", "Nothing but the connect time-out ends a connection that is not up yet, so a long one makes leaving a gateway or peer that stands still as slow.", "Leave connectTimeout at 1 s or below, unless connections take that long."},
		{CodePortConflict, "Clusters disagree about a port", "", "Clusters that export one service say different protocols of a port. The first of them in document order decides (KEP-1645); the other gets no requests for the port.", "Give the port the same protocol in both clusters, or another number."},
		{CodeSkipped, "Left out", "", "The document or port is not the mesh's affair: a kind of Kubernetes' own, or a port that is not TCP.", "Nothing has to be done."},
		{CodeSharedKnob, "One setting for two things", "", "Envoy has one interval, one ejection time and one greatest share for endpoints that answer badly and for those that cannot be reached. A rule's values count for both.", "Requests leave an endpoint that cannot be reached by retries meanwhile; set interval, baseEjectionTime and maxEjectionPercent to have it left out sooner."},
		{CodeNoEffect, "A field that has no effect beside another", "", "The API lets an object say both, and means one of them.", "Remove the field that the finding names, or the one that it names it beside."},
		{CodeNoRule, "A policy without rules", "", "A policy that refuses or reports calls does so with those that its rules mean. It has none.", "Give it rules. One that is empty, {}, means every call."},
		{CodeSidecarsMutual, "Sidecars go on with mTLS", "", "PeerAuthentication asks for clear text. The server takes it, and mTLS besides: sidecars call each other by nothing else.", "Nothing has to be done."},
		{CodeClosed, "Invalid stored object fails closed", "", "The stored object is invalid and has no earlier valid version. An AuthorizationPolicy denies all traffic to the workloads that it selects, unless it is an AUDIT or dry-run policy. A PeerAuthentication keeps its STRICT modes. A Sidecar keeps REGISTRY_ONLY and its valid egress hosts. MeshSettings keep their valid fields. A RequestAuthentication keeps its valid JWT rules and rejects the tokens of the others; if it has no readable rule, it denies every request.", "Correct the errors that the object's other findings name, or delete the object."},
		{CodeNotGranted, "An export of a namespace that is not granted", "", "The federation document grants each cluster the namespaces from which it may export. This is none of them, so nothing is exported.", "On the authority: isthmus cluster grant NAME NAMESPACE. Or use a granted one."},
		{CodeLongName, "A name too long for a server name", "", "Gateways tell services apart by server names of at most 255 bytes with labels of at most 63. The name does not fit.", "Give the service or its namespace a shorter name."},
		{CodeNoHost, "A rule for a host that is not there", "IST0101", "There is no such service, so the rule governs nothing.", "Correct the name, or apply the Service."},
		{CodeNoDestination, "A destination that is not there", "IST0101", "The route sends requests to a service that does not exist: they are answered 503.", "Correct the name, or apply the Service."},
		{CodeNoSubset, "A subset that nobody defines", "IST0101", "No DestinationRule in force for the host defines the subset that the route names: its requests are answered 503.", "Define it in a DestinationRule of the caller's, the service's or the root namespace."},
		{CodeNoPort, "A port that is not there", "IST0101", "The host has no such port: what is sent there is answered 503, and a match of it holds for nobody.", "Name a port of the Service."},
		{CodeNoProtocol, "No port of that protocol", "", "http rules act on HTTP and gRPC ports, tcp rules on all others. The host has none of the kind, so the rules have no effect.", "Name the port after its protocol (http-…, grpc-…, tcp-…) or set appProtocol; or write the other kind of rule."},
		{CodeUnreachable, "A rule that no request reaches", "IST0130", "Rules are tried in order and the first that matches is used. One before it takes everything.", "Move the rule up, or remove it."},
		{CodeIneffective, "A match that is taken already", "IST0131", "An earlier rule has the same match.", "Remove it, or move it up."},
		{CodeDoubled, "Said twice", "", "Several DestinationRules of one namespace for one host are merged: the subsets of all, and the first policy. What is said twice counts once, by the oldest object.", "Say it once."},
		{CodeSelectsNothing, "A subset without endpoints", "IST0173", "No endpoint of the host has the labels that the subset asks for: its requests are answered 503.", "Correct the labels; the finding says which values there are."},
		{CodeSubsetAway, "A subset that only other clusters have", "", "The route sends requests to a subset by the service's local name (a short one is local), which never leaves the cluster, and all of the subset's instances are in others. These requests are answered 503.", "Call the service by its name in clusterset.local, which the rule governs as well."},
		{CodeNoRegion, "A region that no cluster is in", "", "Fail-over is between regions of the federation document.", "Name a region of isthmus cluster list."},
		{CodeOwnCallersOnly, "A policy for callers of its own namespace", "", "A DestinationRule counts for callers in its own namespace; for all others only in the service's namespace or in the root namespace.", "Move it there if it is meant for everybody."},
		{CodeReservedPort, "A port of the sidecar's", "", "The sidecar listens on the port in every pod: nothing gets to an application there.", "Let the application listen on another port."},
		{CodeProducerUnused, "Another cluster's routes do not count here", "", "A cluster with pods of its own for a service takes nobody else's routes for it: no cluster moves what another sends to itself.", "Write a VirtualService in this cluster for its own callers."},
		{CodePoliciesDiffer, "Another cluster's policy does not count here", "", "Clusters that serve one host do not say the same of connections, and a rule of this cluster keeps their endpoints in one rank, so they cannot be told apart.", "Write a DestinationRule in this cluster, which counts for all of them."},
		{CodeGuardsNothing, "A policy for no workload", "IST0127", "The policy selects no workload that there is, so it has no effect.", "Correct its labels or its namespace."},
		{CodeTwoForms, "Two PeerAuthentications for the same workloads", "", "Of several for the same workloads the oldest counts, the others have no effect.", "Keep one of them."},
		{CodeHTTPOnly, "A rule asks of a TCP port what only HTTP has", "", "Hosts, methods, paths and header fields are those of requests, and on a TCP port connections are judged. As in Istio, a rule that lets in then lets nobody in there, and one that refuses does so without what it cannot know: it refuses more.", "Name the ports that are meant, or write a rule for each."},
		{CodeOwnClusterOnly, "Callers of other clusters are not let in", "", "What names no trust domain (cluster.local, a namespace, a service account, an asterisk) lets in workloads of this cluster alone. The service is exported, so callers in other clusters, and those that move there, are refused.", "Name them with their cluster's trust domain, or with the federation's name for those of any cluster."},
		{CodeOfGateway, "An entry leads to a gateway", "", "The address is that of a gateway between clusters, behind which are their control planes and services. Who may get there is the federation's to say, and not an entry's.", "Name services of other clusters by their host in clusterset.local."},
		{CodeNoTokens, "A policy or a route asks for tokens that nobody looks at", "", "The principal and the claims of a request are those of a token that a RequestAuthentication has verified. None is for a workload that the policy selects, so there no condition on them holds: a rule that lets in lets nobody in, and one that refuses refuses nobody by it. A route of an ingress gateway that asks for a claim gets no request.", "Apply a RequestAuthentication that selects the same workloads."},
		{CodeNoKeys, "An issuer's keys cannot be fetched", "", "The control plane asks the address for the public keys by which tokens are verified, and gets none. Those that it had stay in use, also over a restart. Where it never had any, every token of the issuer is refused, and requests without one pass.", "See what the finding says of the address, or write the keys into jwks."},
		{CodeNoProvider, "A policy asks a server that is not there", "", "An AuthorizationPolicy with action CUSTOM names one of the extensionProviders of MeshSettings, and that a service of the mesh. Without the one, every call that the rules mean is refused; without the other so is every request, unless failOpen is set.", "Add the provider to MeshSettings, or apply its Service."},
		{CodeAsksHTTP, "A server is asked about requests alone", "", "An AuthorizationPolicy with action CUSTOM is for a workload with a TCP port. Nobody is asked about connections: those that the rules mean are refused.", "Name the ports that are meant (to.operation.ports)."},
		{CodeNobody, "A match that holds for nobody", "", "The host has nothing that the match asks for, or nobody refers to the object, so it has no effect.", "Change the match as the finding says, or remove it."},
		{CodeNoDelegate, "A rule that is left to nobody", "", "The VirtualService that a rule delegates to is not there, has hosts of its own, or matches requests that the rule does not.", "Correct the name or the matches; a delegate has no hosts."},
		{CodeNoGateway, "A Gateway that is not there", "IST0101", "The VirtualService is for requests that come by a Gateway, and there is none of that name.", "Correct the name (NAMESPACE/NAME for one of another namespace), or apply the Gateway."},
		{CodeNotServed, "A host that its Gateway does not serve", "IST0132", "No server of the Gateways that a VirtualService is bound to has its host, so that no request for it gets in.", "Add the host to a server of the Gateway, or correct it."},
		{CodeNobodyListens, "A Gateway for no gateway", "IST0101", "No ingress gateway of this cluster has the labels that the Gateway asks for.", "Correct the selector, or start an ingress gateway with the labels."},
		{CodeNoCredential, "A server without its certificate", "IST0101", "The secret that credentialName names is not in the namespace of the ingress gateways, or lacks what clients are verified by. The server is closed until it is there; others on the port are not.", "isthmus secret create tls NAME --cert FILE --key FILE, with --ca FILE for clients with certificates."},
		{CodeOtherHost, "A certificate for another host", "", "The certificate of a server is not for one of its hosts: clients refuse it there.", "Use a certificate that names the host in subjectAltName."},
		{CodeDoorMissed, "A Service and a Gateway that do not meet", "", "Workloads get to a gateway by a Service that selects it, and the gateway listens on the ports that Gateways name. No Service leads to the server, or one leads to a port where nobody listens.", "Let the Service's targetPort be the number that the Gateway's server has."},
		{CodeOtherTLS, "Another TLS than the servers speak", "", "Servers with sidecars are called by mTLS whatever a rule says. Those of hosts outside have none: they are called in clear text unless a rule says SIMPLE.", "Write the mode that the finding names, or leave tls out."},
		{CodeRefused, "A field that is refused", "", "The API has the field, and it is not done here: Istio does not act on it either, or it has no meaning in this mesh. The finding says why. Nothing is accepted that has no effect, so the object is refused.", "Write what the finding says instead, or leave the field out."},
		{CodeOutsideOnly, "Only for servers outside", "", "The rule says how servers without sidecars are called. Those of the host have sidecars, which are called by mTLS and HTTP/2, so that it has no effect.", "Leave the field out."},
		{CodeNothingToShow, "A rule without its credential", "IST0101", "The secret that credentialName of a DestinationRule names is not in the rule's namespace. Until it is there the workloads that the rule selects do not reach the host.", "isthmus secret create tls NAME --cert FILE --key FILE -n NAMESPACE, with --ca FILE for the authorities of the servers."},
		{CodeNoCounter, "A shared limit whose server cannot be asked", "", "The server that counts for all (shared.server of a RateLimit) has to be a service of the mesh, exported where it is another cluster's, with a gRPC port. Until it is, onFailure says what becomes of requests: each sidecar counts for itself, unless it says otherwise.", "Correct the name or the port, apply the Service, or export it in its cluster."},
		{CodeSilentCounter, "Nobody counts for all", "", "No instance of the server of a shared limit answers, or its cluster cannot be reached. Meanwhile onFailure says what becomes of requests: each sidecar counts for itself, unless it says otherwise.", "Start the server again (isthmus service list shows its instances). Sidecars ask it all the time, so nothing else has to be done."},
		{CodeNamelessOutside, "Nobody from outside has a name", "", "An AuthorizationPolicy that lets callers in by who they are is for an ingress gateway too: by its selector, or because it has none in the root namespace. Callers from outside are no workloads of the mesh, so the rule lets none of them in; unless another does, nobody gets in from outside.", "Select the workloads that are meant, or let callers in at the gateway by address, host, path or token."},
		{CodeExportNotGranted, "Not exported: not granted", "", "The federation does not grant this cluster the service's namespace, so the service is left out of the catalogue.", "Export from a granted namespace, or join with a token for this one."},
		{CodeExportInvalid, "Not exported: cannot be encoded", "", "The service cannot be written into a catalogue.", "Change the service, or unexport it."},
		{CodeExportReduced, "Exported with fewer slots", "", "What a cluster exports multiplies (ports x slots x subsets) to more than one exporter may have, so other clusters use one slot a port and subset of this service.", "Unexport services that nobody calls, or give the largest fewer ports or subsets."},
		{CodeExportOverBudget, "Not exported: over the budget", "", "Even with one slot a port and subset what this cluster exports multiplies to too much, so this service is left out.", "Unexport services that nobody calls, or give the largest fewer ports or subsets."},
		{CodeExportTooMany, "Not exported: the catalogue is full", "", "A catalogue has a greatest number of services and of bytes.", "Unexport services that nobody calls."},
		{CodeGrantNobody, "A grant to a cluster that there is not", "", "An ObserverGrant names a cluster that is no other member of the federation. It sees nothing; should one of that name join, it will.", "Correct the name, or take it out."},
		{CodeGrantElsewhere, "A grant outside of the root namespace", "", "Who may see what is called in this cluster is said by the ObserverGrants of the root namespace (isthmus-system or istio-system, unless MeshSettings names another). One elsewhere has no effect.", "Apply it to the root namespace."},
		{CodeImportNotGranted, "Not imported: not granted", "", "The federation does not grant the exporter the service's namespace.", "Have the authority grant it, or the exporter unexport the service."},
		{CodeImportInvalid, "Not imported: cannot be read", "", "The service cannot be read out of the exporter's catalogue.", "Run the same version in both clusters."},
		{CodeImportReduced, "Imported with fewer slots", "", "What the exporter's services multiply to is more than one exporter may have: of this one a slot a port and subset is used, so one pod.", "The operators of the exporter can unexport services, or give the largest fewer ports or subsets."},
		{CodeImportOverBudget, "Not imported: over the budget", "", "Even with one slot a port and subset what the exporter's services multiply to is too much.", "The operators of the exporter can unexport services, or give the largest fewer ports or subsets."},
		{CodeImportPatterns, "Rules of another cluster are not used: too many patterns", "", "The regular expressions of all rules that the exporter sends along come to more than every proxy should hold: those of this service are left out.", "The operators of the exporter can match by prefix or by whole values."},
	}, tenancyCodes(), telemetryCodes(), admissionCodes())
}

// telemetryCodes are those about how calls are told about.
func telemetryCodes() []Code {
	return []Code{
		{CodeTwoTelemetries, "Two Telemetries for the same workloads", "", "Of several Telemetries of a namespace for the same workloads the oldest counts, as in Istio. The others have no effect on these.", "Write what is said of them in one object."},
		{CodeNoSink, "A Telemetry names a provider that is not there", "", "Providers are those of extensionProviders in MeshSettings, and envoy, the proxy's output. What goes to one that is not there, goes nowhere.", "Correct the name, or add the provider to MeshSettings."},
		{CodeStaysOff, "Access logs stay off", "", "A Telemetry above, of the root namespace or for the whole namespace, has disabled: true. As Istio's reference has it, one below has to say disabled: false to switch logs on again.", "Write disabled: false beside the providers."},
		{CodeNoLabel, "A label that no metric has", "", "A Telemetry takes a label out of metrics, and none has it.", "Correct the name, or leave it out."},
		{CodeElsewhere, "Calls go elsewhere than they should", "", "What configuration and health say of a workload's calls, and where those of the last minute went, is more than two points apart, and chance does not explain it. What its sidecar has left out by itself, because it answered badly, is the usual reason.", "Look at the reasons with isthmus explain service; isthmus proxy config endpoint shows all that a sidecar thinks of its endpoints."},
	}
}

// tenancyCodes are those about names that several namespaces or trust domains share.
func tenancyCodes() []Code {
	return []Code{
		{CodeTwoRoutings, "Two VirtualServices for one host", "IST0109", "Of several VirtualServices of one namespace for one host the oldest counts, the others have no effect on it.", "Write the rules for one host in one VirtualService."},
		{CodeOtherRoot, "The root namespace is another", "", "The object is in istio-system, but rootNamespace in MeshSettings names another namespace. It therefore applies only to gateways and to workloads in istio-system.", "Move it to the root namespace, or change or remove rootNamespace in MeshSettings."},
		{CodeSecondEntry, "A host or address that is entered already", "", "Another object has the host or address of a ServiceEntry. A Service always takes precedence, then an entry in the caller's namespace, then the oldest entry that is exported to the caller. Entries of one namespace merge if they agree on resolution, workloadSelector, addresses and exportTo.", "Remove the host or address from one of them, or limit the entries with exportTo."},
		{CodeServerTaken, "Two servers for one host or port", "IST0145", "Of several servers of one gateway for the same host on a port that of the oldest Gateway counts, and the oldest server decides a port's protocol. A newer Gateway also cannot redirect, or take by SNI, a host that another namespace routes already.", "Serve the host in one Gateway, or use another port."},
		{CodeTwoScopes, "Two Sidecars for the same workloads", "IST0110", "Of several Sidecars for the same workloads the oldest counts, the others have no effect on them.", "Keep one of them, or select other workloads."},
		{CodeUnknownTrustDomain, "A principal of an unknown trust domain", "", "An AuthorizationPolicy names a trust domain that is no member of the federation, no trust-domain link and no alias. No caller can present it: an ALLOW rule admits nobody by it, and a DENY rule denies nobody.", "Write cluster.local for this cluster, or add a former trust domain to trustDomainAliases in MeshSettings."},
		{CodeShadowedRoute, "A route that loses to another namespace", "IST0109", "Another namespace routes the same host and takes precedence: its VirtualService is older, it owns the Gateway, or its callers use its own ServiceEntry. docs/reference/namespaces.md has the order.", "Use another host or match, or limit the VirtualService with exportTo. To share a host at a gateway, list NAMESPACE/HOST for each namespace in one Gateway."},
	}
}

// admissionCodes are about objects that are stored although they do not apply as written.
func admissionCodes() []Code {
	return []Code{
		{CodeLastValid, "Last valid version stays in force", "", "Kubernetes stored an invalid version of the object, for example while the validating webhook was unreachable. The control plane keeps enforcing the last valid version that it saw, also after a restart.", "Correct the errors that the object's other findings name. Deleting the object removes the last valid version too."},
		{CodeNoTarget, "Policy with targetRefs selects no workload", "", "targetRef and targetRefs attach a policy to a waypoint or a Gateway API gateway. Isthmus runs neither, and sidecars ignore such a policy, as in Istio.", "Use selector.matchLabels to apply the policy to sidecars or to the ingress gateway."},
		{CodeListenerIgnored, "Sidecar listener setting is ignored", "", "Isthmus derives a sidecar's listeners from Services, so it ignores ingress and egress.port of a Sidecar. The egress hosts apply on all of their ports, and outboundTrafficPolicy applies.", "Remove the field. Set the application's port in the Service's targetPort, and restrict ports with an AuthorizationPolicy at the server."},
	}
}
