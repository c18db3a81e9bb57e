package federation

import (
	"slices"
	"sync"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
)

// unsupportedMembers has the clusters whose latest subscription was rejected for their release.
type unsupportedMembers struct {
	names sync.Map // a set of mesh.ClusterName
}

// intercept is a grpc.StreamServerInterceptor.
func (u *unsupportedMembers) intercept(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	name, known := tunnel.PeerCluster(stream.Context())
	if !known || info.FullMethod != peerrpc.Sync_Subscribe_FullMethodName {
		return next(server, stream)
	}
	u.names.Delete(name)
	err := next(server, stream)
	if hint.CodeOf(rpcerror.Error(err)) == version.CodeUnsupported {
		u.names.Store(name, true)
	}
	return err
}

// UnsupportedMembers returns the members that get no catalogue because of their release, sorted.
func (c *Core) UnsupportedMembers() (names []mesh.ClusterName) {
	for key := range c.unsupported.names.Range {
		if name, ok := key.(mesh.ClusterName); ok && c.members.Has(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
