package replica

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/hint"
)

func connectTo(t *testing.T, server *grpc.Server) *grpc.ClientConn {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(l) }()
	conn, err := grpc.NewClient(l.Addr().String(), append(rpcerror.ClientOptions(), grpc.WithNoProxy(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(); server.Stop() })
	return conn
}

func TestRelayPassesMessagesAndHintsButNotTheClientsClaims(t *testing.T) {
	leader := connectTo(t, newRelayServer(func(_ string, stream grpc.ServerStream) error {
		var request workloadpb.IssueRequest
		if err := stream.RecvMsg(&request); err != nil {
			return err
		}
		if len(request.Csr) == 0 {
			return hint.Wrap(status.Error(codes.InvalidArgument, "no CSR"), "send one")
		}
		p, _ := peer.FromContext(stream.Context())
		certificates := p.AuthInfo.(credentials.TLSInfo).State.PeerCertificates
		return stream.SendMsg(&workloadpb.IssueResponse{AnchorPem: request.Csr, Party: p.Addr.String(), Epoch: uint64(len(certificates))})
	}, slog.New(slog.DiscardHandler)))
	follower := workloadrpc.NewIdentityClient(connectTo(t, grpc.NewServer(append(rpcerror.ServerOptions(nil), grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		return relay(leader, method, stream)
	}))...)))

	claiming := metadata.AppendToOutgoingContext(context.Background(), chainKey, "not a certificate", addressKey, "claimed")
	var client peer.Peer
	response, err := follower.Issue(claiming, &workloadpb.IssueRequest{Csr: []byte("csr")}, grpc.Peer(&client))
	if err != nil || string(response.AnchorPem) != "csr" || response.Epoch != 0 || response.Party != client.LocalAddr.String() {
		t.Errorf("got %v, %v; want the request, no certificates and the client's real address", response, err)
	}
	if _, err := follower.Issue(t.Context(), &workloadpb.IssueRequest{}); status.Code(err) != codes.InvalidArgument || hint.Of(err) != "send one" {
		t.Errorf("got %v with hint %q", err, hint.Of(err))
	}
	leader.Close()
	if _, err := follower.Issue(t.Context(), &workloadpb.IssueRequest{}); status.Code(err) != codes.Unavailable {
		t.Errorf("after the link has ended: got %v, want an error that clients retry", err)
	}
}
