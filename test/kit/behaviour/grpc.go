package behaviour

import (
	"context"
	"net"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// methodPrefix and a stream's ID are the name of its method.
const methodPrefix = "/behaviour.Streams/"

// messages is a gRPC stream as bytes.
type messages struct {
	peer interface {
		SendMsg(any) error
		RecvMsg(any) error
	}
	unread []byte
}

func (m *messages) Read(p []byte) (int, error) {
	if len(m.unread) == 0 {
		var message wrapperspb.BytesValue
		if err := m.peer.RecvMsg(&message); err != nil {
			return 0, err
		}
		m.unread = message.GetValue()
	}
	n := copy(p, m.unread)
	m.unread = m.unread[n:]
	return n, nil
}

func (m *messages) Write(p []byte) (int, error) {
	if err := m.peer.SendMsg(wrapperspb.Bytes(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

func newChannel(target Target) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+target.Host, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableRetry(),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return target.Dial(ctx) }))
}

// grpcClient is a stream with a connection of its own.
type grpcClient struct {
	messages
	channel *grpc.ClientConn
	call    grpc.ClientStream
}

func dialGRPC(ctx context.Context, target Target, id string) (stream, error) {
	channel, err := newChannel(target)
	if err != nil {
		return nil, err
	}
	call, err := channel.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, methodPrefix+id)
	if err != nil {
		_ = channel.Close()
		return nil, err
	}
	return &grpcClient{messages{peer: call}, channel, call}, nil
}

func (c *grpcClient) closeWrite() { _ = c.call.CloseSend() }
func (c *grpcClient) release()    { _ = c.channel.Close() }
func (c *grpcClient) abort()      { c.release() }

// grpcServer is a stream whose handler waits for its status. It cannot close its connection, which other streams may share.
type grpcServer struct {
	messages
	once   sync.Once
	result chan error
}

func (s *grpcServer) end(err error) { s.once.Do(func() { s.result <- err }) }
func (s *grpcServer) closeWrite()   { s.end(nil) }
func (s *grpcServer) release()      { s.abort() }
func (s *grpcServer) abort()        { s.end(status.Error(codes.Aborted, "the server aborted the stream")) }

func (s *Servers) newGRPCServer(name string) *grpc.Server {
	return grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(call)
		id := strings.TrimPrefix(method, methodPrefix)
		if id == nameID {
			return call.SendMsg(wrapperspb.String(name))
		}
		stream := &grpcServer{messages: messages{peer: call}, result: make(chan error, 1)}
		s.deliver(id, stream)
		return <-stream.result
	}))
}
