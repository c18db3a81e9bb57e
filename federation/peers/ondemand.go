package peers

import (
	"context"
	"maps"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

// Commands that query other members open the streams that a large federation does not keep.

const (
	// connectWithin limits the wait for those streams. A command that is repeated finds more of them open.
	connectWithin = 2 * time.Second
	connectPoll   = 20 * time.Millisecond
)

// connect opens streams to the idle ones among members. It returns when they are open or have failed.
func (c *Core) connect(ctx context.Context, members ...mesh.ClusterName) {
	if c.plan.Size() == 0 {
		return
	}
	c.plan.Hold(members...)
	ctx, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	for _, member := range members {
		for c.telemetry.Connection(member) == nil && c.plan.Expected(member) {
			if !backoff.Sleep(ctx, connectPoll) {
				return
			}
		}
	}
}

// others returns the other members.
func (c *Core) others() []mesh.ClusterName {
	var out []mesh.ClusterName
	if trust := c.membership.Trust(); trust != nil {
		for i := range trust.Members {
			if name := trust.Members[i].Name; name != trust.Self {
				out = append(out, name)
			}
		}
	}
	return out
}

// heldConnection keeps a member's stream open while a streaming RPC uses its connection.
type heldConnection struct {
	grpc.ClientConnInterface
	hold func()
}

// NewStream implements grpc.ClientConnInterface.
func (h heldConnection) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string,
	options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := h.ClientConnInterface.NewStream(ctx, desc, method, options...)
	if err == nil {
		go func(ctx context.Context) {
			for backoff.Sleep(ctx, renewHolds) {
				h.hold()
			}
		}(stream.Context())
	}
	return stream, err
}

// bystanders returns the members that use none of this cluster's services, and are not known to be unreachable.
func (c *Core) bystanders() map[mesh.ClusterName]mesh.CatalogueVersion {
	out := c.plan.Bystanders()
	maps.DeleteFunc(out, func(member mesh.ClusterName, _ mesh.CatalogueVersion) bool { return !c.plan.Expected(member) })
	return out
}

// subscribers is [streams.Publisher.Subscribers], with the members that need no stream.
func (c *Core) subscribers() map[mesh.ClusterName]mesh.CatalogueVersion {
	out := c.publisher.Subscribers()
	maps.Insert(out, maps.All(c.bystanders()))
	return out
}

// terms returns the term of each connected member. An idle one gets documents from its neighbours, and counts as current.
func (c *Core) terms() map[mesh.ClusterName]uint64 {
	terms, own := map[mesh.ClusterName]uint64{}, c.document().Term
	for _, peer := range c.subscriber.Status() {
		if peer.Connected {
			terms[peer.Cluster] = peer.Document.Term
		} else if peer.Idle && peer.LastError == "" {
			terms[peer.Cluster] = own
		}
	}
	return terms
}

// AskRules asks the other members what they made of the rules of this cluster, as [streams.Publisher.AskRules].
func (c *Core) AskRules(ctx context.Context) map[mesh.ClusterName]streams.Answer {
	answers := c.publisher.AskRules(ctx)
	for member := range c.bystanders() {
		if _, answered := answers[member]; !answered {
			answers[member] = streams.Answer{Unused: true}
		}
	}
	return answers
}
