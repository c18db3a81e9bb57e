package identity

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc"

	proxyid "isthmus.dev/isthmus/trust/identity"
)

// A control plane of 0.4.0 or earlier cannot read the subject that later ones issue. After a rollback, the proxy
// renews at once, with the expired certificate that it was given for that case.

// unreadable reports whether err is such a control plane's rejection of the identity. It quotes the unit as an unknown role.
func (id *Identity) unreadable(err error) bool {
	return err != nil && len(id.rollback) > 0 && strings.Contains(err.Error(), strconv.Quote(id.Chain[0].Subject.OrganizationalUnit[0]))
}

// watchRollback is a grpc.StreamClientInterceptor that orders the renewal.
func (s *Source) watchRollback(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	finished := grpc.OnFinish(func(err error) {
		if id := s.Current(); id.unreadable(err) {
			select {
			case s.orders <- order{unrecorded: proxyid.Serial(id.Chain[0])}:
			default: // the next stream fails too
			}
		}
	})
	return open(ctx, desc, conn, method, append(options, finished)...)
}
