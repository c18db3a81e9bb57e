package platform

import (
	"context"
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/trust/identity"
)

// ReplicaPort is the usual port at which the leader serves the other replicas.
const ReplicaPort = 15011

// Replica is the platform as every replica uses it.
type Replica interface {
	Elector
	Serving() Serving
	// Watch sends the registry's contents and every later change to the state, until ctx ends.
	Watch(ctx context.Context) error
	// VerifyGateway returns a gRPC error unless the east-west gateway is still registered.
	VerifyGateway(ctx context.Context, gateway identity.Record) error
	// Open fences the previous leader's writes and opens the stored state. Only the leader may call it, and only once.
	Open(ctx context.Context) (Cluster, error)
	Close() error
}

// Serving are the settings that a replica needs to serve proxies.
type Serving struct {
	// ReviewToken identifies a proxy by a token that the platform issued; nil if it issues none.
	ReviewToken func(ctx context.Context, token string) (identity.Record, error)
	// NeedsToken returns a gRPC error if a proxy may renew its certificate only with such a token; nil if the platform issues none.
	NeedsToken func(context.Context, identity.Record) error
	// Gateway says where east-west gateways listen, and where they forward other control planes while this replica leads.
	Gateway translate.Options
	// KubeletHealth is true if sidecars report the readiness of machines only, and the registry has that of pods.
	KubeletHealth bool
	// ExposeMetrics receives this replica's own metrics, which those of Settings.ExposeMetrics replace when it leads. It may be nil.
	ExposeMetrics func(prometheus.Gatherer)
	// Replicas is nil if this replica is the only one that can exist.
	Replicas Replicas
}

// Replicas is how the replicas of a control plane find their leader.
type Replicas interface {
	// Self returns this replica's name, and the address at which the others reach it while it leads.
	Self() (name string, address netip.AddrPort)
	// Announcement returns what the latest leader passed to Settings.Announce, or nil if none has. It contains a private key.
	// The read is consistent, so it fails while this replica could not win an election.
	Announcement(ctx context.Context) ([]byte, error)
	// SetServing reports whether this replica accepts proxies. It does not at first.
	SetServing(serving bool)
}
