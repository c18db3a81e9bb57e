package stream

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"

	"isthmus.dev/isthmus/api/rpc/transport"
)

// window is how many bytes a side sends ahead of what the other has read. Both ends are near each other. A window that is not
// fixed has gRPC measure the connection, by a ping beside every message: that wakes both ends twice as often.
const window = 256 << 10

// Either side asks the other for a sign of life when it has heard nothing for a while. One that hangs, or whose machine has lost power, ends no
// connection by itself. A client asks first, so that a server need not ask any client that lives.
const (
	clientSilence = 10 * time.Second // gRPC takes no less
	serverSilence = 2 * clientSilence
	answerWithin  = 5 * time.Second
)

// DialOptions are what a client of these streams needs.
func DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessage)),
		grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: clientSilence, Timeout: answerWithin}),
	}
}

// ServerOptions are what a gRPC server needs that serves these streams.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(MaxMessage), grpc.ForceServerCodecV2(encoded{encoding.GetCodecV2(proto.Name)}),
		grpc.ReadBufferSize(transport.ReadBuffer),
		grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: clientSilence / 2}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: serverSilence, Timeout: answerWithin}),
	}
}

// encoded is gRPC's codec, but for messages that are encoded already, in pieces that many streams share: they are neither
// copied nor kept once more for each client.
type encoded struct{ encoding.CodecV2 }

func (c encoded) Marshal(v any) (mem.BufferSlice, error) {
	if pieces, ok := v.(mem.BufferSlice); ok {
		return pieces, nil
	}
	return c.CodecV2.Marshal(v)
}
