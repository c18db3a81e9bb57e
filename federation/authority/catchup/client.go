package catchup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/tunnel"
)

const (
	// answerWithin bounds one answer of a server, and silence the time between two documents of it.
	answerWithin, silence = 25 * time.Second, 5 * time.Second
	// maxDocument is what one message may have, in bytes: a signed document of the largest size.
	maxDocument = document.MaxBytes + 64<<10
)

// ErrRefused is a server that did not let this cluster in: by what it knows, this is no member, or its certificate can say
// nothing any more.
var ErrRefused = errors.New("the peer rejects this cluster's certificate")

// Have is what the caller has.
type Have struct {
	Version document.Version
	// Marks are those of [roster.Roster.Marks].
	Marks [][32]byte
}

// Missed asks over conn, which it closes, for the documents after those held, and hands each to take, which verifies it: the
// server may be anybody. The first that take refuses ends it. It gives how many came; no more than one answer has, so the
// caller asks until there are none.
func Missed(ctx context.Context, conn net.Conn, have Have, take func(*documentpb.Signed) error) (n int, err error) {
	watched := tunnel.Watch(conn, nil)
	defer watched.Close()
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	quiet := time.AfterFunc(silence, cancel)
	defer quiet.Stop()
	client, err := tunnel.Client(watched, append(rpcerror.ClientOptions(), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxDocument)))...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	request := &joinpb.MissedRequest{Term: have.Version.Term, Seq: have.Version.Seq}
	for _, mark := range have.Marks {
		request.Documents = append(request.Documents, mark[:])
	}
	n, err = receive(ctx, client, request, func(d *documentpb.Signed) error {
		quiet.Reset(silence)
		return take(d)
	})
	if err != nil && watched.Refused() {
		return n, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return n, err
}

// receive takes one answer, of a bounded size.
func receive(ctx context.Context, client *grpc.ClientConn, request *joinpb.MissedRequest, take func(*documentpb.Signed) error) (n int, err error) {
	stream, err := peerrpc.NewCatchUpClient(client).Missed(ctx, request)
	if err != nil {
		return 0, rpcerror.Error(err)
	}
	for size := 0; ; n++ {
		d, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return n, nil
		}
		if err != nil {
			return n, fmt.Errorf("request missed federation documents: %w", rpcerror.Error(err))
		}
		if size += proto.Size(d); size > maxAnswer+maxDocument {
			return n, fmt.Errorf("the response exceeds %d bytes", maxAnswer+maxDocument)
		}
		if err := take(d); err != nil {
			return n, err
		}
	}
}
