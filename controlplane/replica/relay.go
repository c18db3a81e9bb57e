package replica

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	xdsstream "isthmus.dev/isthmus/xds/stream"
)

// The metadata of a relayed call describe the follower's client: the certificates whose key it has proved to hold, and its address.
const (
	chainKey   = "isthmus-chain-bin"
	addressKey = "isthmus-address-bin"
)

// dialRelay prepares a connection to a leader's relay server. The link provides the TLS.
func dialRelay(leader Announcement) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///leader", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return leader.Dial(ctx, protocolRelay) }))
}

// onBehalf returns the context with which to relay a call. The caller's own metadata is not passed on.
func onBehalf(ctx context.Context) context.Context {
	md := metadata.MD{}
	if p, ok := peer.FromContext(ctx); ok {
		md.Set(addressKey, p.Addr.String())
		info, _ := p.AuthInfo.(credentials.TLSInfo)
		for _, c := range info.State.PeerCertificates {
			md.Append(chainKey, string(c.Raw))
		}
	}
	return metadata.NewOutgoingContext(ctx, md)
}

// relay passes a call of any kind to the leader. An Empty message keeps the fields that it does not know.
func relay(leader *grpc.ClientConn, method string, client grpc.ServerStream) error {
	ctx, cancel := context.WithCancel(onBehalf(client.Context()))
	defer cancel()
	server, err := leader.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return relayError(err)
	}
	go func() { // gRPC ends a pending RecvMsg when the handler returns
		for {
			m := &emptypb.Empty{}
			if err := client.RecvMsg(m); errors.Is(err, io.EOF) {
				_ = server.CloseSend() // never fails
				return
			} else if err != nil {
				cancel()
				return
			}
			if server.SendMsg(m) != nil {
				return // RecvMsg returns the cause
			}
		}
	}()
	for {
		m := &emptypb.Empty{}
		if err := server.RecvMsg(m); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return relayError(err)
		}
		if err := client.SendMsg(m); err != nil {
			return err
		}
	}
}

// relayError turns the end of the link, which cancels its calls, into an error that clients retry.
func relayError(err error) error {
	if status.Code(err) == codes.Canceled {
		return status.Error(codes.Unavailable, "the connection to the control plane's leader was lost")
	}
	return err
}

// newRelayServer returns the leader's server, whose handlers see the follower's client as their peer.
func newRelayServer(call func(method string, stream grpc.ServerStream) error, log *slog.Logger) *grpc.Server {
	handle := func(_ any, stream grpc.ServerStream) error {
		ctx := stream.Context()
		var info credentials.TLSInfo
		for _, der := range metadata.ValueFromIncomingContext(ctx, chainKey) {
			c, err := x509.ParseCertificate([]byte(der))
			if err != nil {
				return status.Errorf(codes.InvalidArgument, "relayed certificate: %v", err)
			}
			info.State.PeerCertificates = append(info.State.PeerCertificates, c)
		}
		var address clientAddress
		for _, a := range metadata.ValueFromIncomingContext(ctx, addressKey) {
			address = clientAddress(a)
		}
		method, _ := grpc.MethodFromServerStream(stream)
		return call(method, relayedStream{ServerStream: stream, ctx: peer.NewContext(ctx, &peer.Peer{Addr: address, AuthInfo: info})})
	}
	return grpc.NewServer(append(rpcerror.ServerOptions(log), grpc.MaxRecvMsgSize(xdsstream.MaxMessage), grpc.UnknownServiceHandler(handle))...)
}

type relayedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s relayedStream) Context() context.Context { return s.ctx }

// clientAddress implements net.Addr.
type clientAddress string

func (clientAddress) Network() string  { return "relay" }
func (a clientAddress) String() string { return string(a) }
