package crdpb

import _ "embed"

// What sidecars and a server that counts for them both know.
const (
	// LimitDomain is where sidecars count.
	LimitDomain = "isthmus"
	// LimitCapacity is how much passes in a unit of time. The limits themselves are no affair of the server: of a limit of n requests each
	// weighs Capacity/n.
	LimitCapacity = 1_000_000_000
)

// LimitServerConfig is the configuration of envoyproxy/ratelimit, the same for every server and all limits.
//
//go:embed server.yaml
var LimitServerConfig string
