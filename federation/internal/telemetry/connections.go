package telemetry

import (
	"sync"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/mesh"
)

// connections are those to members over which catalogues come, as long as each lasts: who asks a member something asks there. The
// zero value has none.
type connections struct {
	mu   sync.Mutex // guards open
	open map[mesh.ClusterName]grpc.ClientConnInterface
}

func (c *connections) add(member mesh.ClusterName, conn grpc.ClientConnInterface) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[mesh.ClusterName]grpc.ClientConnInterface{}
	}
	c.open[member] = conn
}

// remove takes a connection away that has ended, unless another is in its place.
func (c *connections) remove(member mesh.ClusterName, conn grpc.ClientConnInterface) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[member] == conn {
		delete(c.open, member)
	}
}

// Connection to a member, verified and open; nil while there is none. Calls over it have streams of their own, so that no catalogue
// waits for them, and end with it.
func (s *Service) Connection(member mesh.ClusterName) grpc.ClientConnInterface {
	s.connections.mu.Lock()
	defer s.connections.mu.Unlock()
	return s.connections.open[member]
}
