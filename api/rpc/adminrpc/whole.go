package adminrpc

import (
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
)

// Whole puts the parts of an answer together. Its error is as that of an answer in one: with the server's hint and code.
func Whole[T any, M interface {
	*T
	proto.Message
}](parts grpc.ServerStreamingClient[T], err error) (M, error) {
	if err != nil {
		return nil, rpcerror.Error(err)
	}
	whole := M(new(T))
	for {
		part, err := parts.Recv()
		if errors.Is(err, io.EOF) {
			return whole, nil
		}
		if err != nil {
			return nil, rpcerror.Error(err)
		}
		proto.Merge(whole, M(part))
	}
}
