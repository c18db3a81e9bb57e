package streamplan

import (
	"context"
	"net"

	"isthmus.dev/isthmus/mesh"
)

// Idle is what a subscriber needs for the members to which it has no stream. Both functions are required.
type Idle struct {
	// Dial opens the connection for a fetch, beside which no other RPC runs.
	Dial func(ctx context.Context, member mesh.ClusterName) (net.Conn, error)
	// Reached is called when a member becomes idle, and after each fetch. relayed is set if the member responded only
	// through another one, which gossip cannot see. It must not wait.
	Reached func(member mesh.ClusterName, responded, relayed bool)
}
