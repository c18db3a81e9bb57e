package adminrpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/admin"
)

// A control plane in Kubernetes writes no objects: it decides what is to be written, and its caller writes it, so that the API server judges
// whoever gave the command. Callers that do so say it with each call; what they are to write is in the call's trailer.
const (
	writesKey = "isthmus-writes"
	writeKey  = "isthmus-write-bin"
)

// HandOver has the caller of a call write some objects, in this order, once the call has succeeded; false: this caller writes none.
func HandOver(ctx context.Context, writes ...*admin.Write) (bool, error) {
	if len(metadata.ValueFromIncomingContext(ctx, writesKey)) == 0 {
		return false, nil
	}
	trailer := metadata.MD{}
	for _, w := range writes {
		text, err := proto.Marshal(w)
		if err != nil {
			return false, err
		}
		trailer.Append(writeKey, string(text))
	}
	return true, grpc.SetTrailer(ctx, trailer)
}

// TakingOver makes a connection's calls write what is handed over to them. An error of write is the call's.
func TakingOver(write func(context.Context, []*admin.Write) error) grpc.DialOption {
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		var trailer metadata.MD
		ctx = metadata.AppendToOutgoingContext(ctx, writesKey, "1")
		if err := invoke(ctx, method, request, response, conn, append(options, grpc.Trailer(&trailer))...); err != nil {
			return err
		}
		var writes []*admin.Write
		for _, text := range trailer.Get(writeKey) {
			w := &admin.Write{}
			if err := proto.Unmarshal([]byte(text), w); err != nil {
				return fmt.Errorf("read the objects to write: %w", err)
			}
			writes = append(writes, w)
		}
		if len(writes) == 0 {
			return nil
		}
		return write(ctx, writes)
	})
}
