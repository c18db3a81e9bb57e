package forward

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
)

// rejectFor is how long a rejected client has to send its request. A client that stays then reconnects, and may find a leader.
const rejectFor = time.Second

// reject tells a client that there is no leader, and closes its connection. A client of a TLS port cannot be told, because only
// the leader has the server's key.
func (f *Forwarder) reject(ctx context.Context, service Service, client net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, rejectFor)
	defer cancel()
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	message := fmt.Sprintf("control plane replica %s cannot reach a leader", f.config.Name)
	const fix = "check the replicas' logs, that etcd is not full, and that they reach etcd and each other's --replica-listen address"
	switch service {
	case Admin, Gateway:
		err := rpcerror.Status(hint.Wrap(hint.Code(status.Error(codes.Unavailable, message), exit.CodeUnreachable), fix))
		one := netlisten.NewQueue(netlisten.QueueAddr(service))
		go one.Offer(ctx, client)
		_ = transport.Serve(ctx, grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return err })), one) // one cannot fail
	case Metrics:
		request, err := http.ReadRequest(bufio.NewReader(client))
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, request.Body) // closing a socket with unread data would reset it
		text := message + "\n" + fix + "\n"
		response := http.Response{
			StatusCode: http.StatusServiceUnavailable, ProtoMajor: 1, ProtoMinor: 1, Close: true, Request: request,
			Header: http.Header{"Content-Type": {"text/plain; charset=utf-8"}}, Body: io.NopCloser(strings.NewReader(text)), ContentLength: int64(len(text)),
		}
		_ = response.Write(client) // the client may have left
	}
}
