package denial

// Envoy counts denials in the scopes of package mesh/traffic, with that package's tags and the ones below.
const (
	// Measure is the last part of the statistic's name.
	Measure = "denied"

	// TagDetails is a request's response code details, or a connection's termination details.
	TagDetails = "details"
	// TagExport is "allowed" if a request passed the check of the export's clusters. It is absent where there is no such check.
	TagExport = "export"
	// TagDryRun marks a would-be denial. Its value is the dry-run DENY rule that matched, if one did. Such a statistic has no
	// TagDetails, so agents of earlier releases drop it.
	TagDryRun = "dry_run"

	// The following tags are set only for connections.
	TagPort  = "port"  // the application's port; absent at an edge proxy, which sets the service
	TagTLS   = "tls"   // why the TLS handshake failed
	TagClose = "close" // why Envoy closed the connection
	TagChain = "chain" // the filter chain; absent at an internal listener
)

// DryRunAllow is the key under which an agent is told the names of its workload's dry-run ALLOW policies.
const DryRunAllow Reason = "dry-run"

// ClosedChain is the name of the inbound filter chain that has no filters.
const ClosedChain = "closed"
