package adminrpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
)

// handing hands over what it is asked to delete.
type handing struct {
	UnimplementedConfigServer
	refused error
}

func (h handing) Delete(ctx context.Context, q *adminpb.DeleteRequest) (*adminpb.DeleteResponse, error) {
	if h.refused != nil {
		return nil, h.refused
	}
	handed, err := HandOver(ctx, &adminpb.Write{Kind: "Service", Name: "a"}, &adminpb.Write{Kind: "Service", Name: "b", Json: []byte{0, 255}, Expect: -1})
	if err == nil && !handed {
		err = errors.New("nobody writes")
	}
	return &adminpb.DeleteResponse{}, err
}

func TestHandOver(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(HandingOver())
	RegisterConfigServer(server, handing{})
	go server.Serve(l)
	t.Cleanup(server.Stop)
	call := func(options ...grpc.DialOption) error {
		t.Helper()
		conn, err := grpc.NewClient(l.Addr().String(), append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = NewConfigClient(conn).Delete(t.Context(), &adminpb.DeleteRequest{})
		return err
	}
	var got []*adminpb.Write
	failed := errors.New("forbidden")
	taking := func(err error) grpc.DialOption {
		return TakingOver(func(_ context.Context, writes []*adminpb.Write) error { got = writes; return err })
	}
	if err := call(taking(nil)); err != nil || len(got) != 2 || got[0].Name != "a" || !proto.Equal(got[1], &adminpb.Write{Kind: "Service", Name: "b", Json: []byte{0, 255}, Expect: -1}) {
		t.Errorf("handed over: %v, %v", got, err)
	}
	if err := call(taking(failed)); !errors.Is(err, failed) {
		t.Errorf("a write that fails: %v", err)
	}
	older := func(ctx context.Context, method string, q, r any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, _ ...grpc.CallOption) error {
		return invoke(metadata.AppendToOutgoingContext(ctx, writesKey, "1"), method, q, r, conn)
	}
	if err := call(grpc.WithUnaryInterceptor(older)); !strings.Contains(fmt.Sprint(err), "runs release 0.2.0") {
		t.Errorf("the CLI of 0.2.0 gets %v", err)
	}
	if err := call(); err == nil {
		t.Error("the call succeeds for who writes nothing")
	}
}
