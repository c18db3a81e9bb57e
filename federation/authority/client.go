package authority

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// goodbyeWithin bounds the wait for an authority that may be gone for good.
const goodbyeWithin = 5 * time.Second

// Client sends this member's requests to the authority cluster. Both fields are required.
type Client struct {
	Membership *membership.Membership
	// Dial opens a verified connection to a member.
	Dial func(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error)
}

// Leave ends this cluster's membership: at the authority first, then here. If the authority cannot be reached nothing
// changes, unless local: the time is zero then.
func (c *Client) Leave(ctx context.Context, local bool) (burntUntil time.Time, err error) {
	return c.Membership.Leave(ctx, c.goodbye, local)
}

// authority opens a connection to the authority's services for members, or with [mesh.ALPNCatchUp] to the one for those that
// slept.
func (c *Client) authority(protocol string) (*grpc.ClientConn, error) {
	trust := c.Membership.Trust()
	if trust == nil {
		return nil, errors.New("this cluster has not joined a federation")
	}
	for _, member := range trust.Members {
		if !member.Authority {
			continue
		}
		options := append(rpcerror.ClientOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()), // TLS is below, in the tunnel
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				return c.Dial(ctx, member.Name, protocol)
			}))
		return grpc.NewClient("passthrough:///"+string(member.Name), options...)
	}
	err := errors.New("this cluster has blocked the authority and cannot send it requests")
	return nil, hint.Wrap(err, "find the authority with isthmus cluster list, then run isthmus cluster unblock NAME")
}

// Renew asks the authority for a new intermediate. By the old one it is no member to anything but catching up, if the root
// above that has ended, or if it has expired.
func (c *Client) Renew(ctx context.Context, csr []byte) ([][]byte, error) {
	protocol := mesh.ALPNSync
	if c.Membership.Issuing().Root == (mesh.RootID{}) || c.Membership.Expired() {
		protocol = mesh.ALPNCatchUp
	}
	conn, err := c.authority(protocol)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	ask := peerrpc.NewMembershipClient(conn).Renew
	if protocol == mesh.ALPNCatchUp {
		ask = peerrpc.NewCatchUpClient(conn).Renew
	}
	answer, err := ask(ctx, &joinpb.RenewRequest{Csr: csr})
	if err != nil {
		return nil, fmt.Errorf("renew this cluster's intermediate CA at the authority: %w", err)
	}
	return answer.GetChain(), nil
}

// Move has the federation's document say where this cluster's gateways are, host:port each. Where it says so already nothing is done.
func (c *Client) Move(ctx context.Context, gateways []string) error {
	trust := c.Membership.Trust()
	if trust == nil {
		return errors.New("this cluster has not joined a federation")
	}
	to, err := document.ParseGateways(gateways)
	if err != nil {
		return err
	}
	if own, ok := trust.Member(trust.Self); !ok || slices.Equal(own.Gateways, to) {
		return nil
	}
	if a := c.Membership.Authority(); a != nil {
		return a.Move(ctx, trust.Self, to)
	}
	conn, err := c.authority(mesh.ALPNSync)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := peerrpc.NewMembershipClient(conn).Move(ctx, &joinpb.MoveRequest{Gateways: gateways}); err != nil {
		return fmt.Errorf("report this cluster's gateway addresses to the authority: %w", err)
	}
	return nil
}

// goodbye tells the authority that this cluster leaves.
func (c *Client) goodbye(ctx context.Context) (burntUntil time.Time, err error) {
	conn, err := c.authority(mesh.ALPNSync)
	if err != nil {
		return time.Time{}, err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, goodbyeWithin)
	defer cancel()
	answer, err := peerrpc.NewMembershipClient(conn).Leave(ctx, &joinpb.LeaveRequest{})
	if err != nil || answer.GetBurntUntilUnix() == 0 {
		return time.Time{}, err
	}
	return time.Unix(answer.GetBurntUntilUnix(), 0).UTC(), nil
}
