package loadgen

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/websocket"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"
)

// Serve runs the application on host, or on every address if host is empty, until ctx ends or a listener fails.
// The application responds with name, which must not contain spaces. It has no timeouts of its own.
func Serve(ctx context.Context, host, name string) error {
	return serve(ctx, host, name, handler(name))
}

func serve(ctx context.Context, host, name string, requests http.Handler) error {
	listeners := map[int]net.Listener{}
	for _, port := range []int{HTTPPort, GRPCPort, TCPPort} {
		l, err := (&net.ListenConfig{KeepAlive: -1}).Listen(ctx, "tcp", address(host, port))
		if err != nil {
			return err
		}
		defer l.Close()
		listeners[port] = l
	}
	web := &http.Server{Handler: requests}
	rpc := grpc.NewServer()
	testpb.RegisterTestServiceServer(rpc, echoService{name: name})

	g, running := errgroup.WithContext(ctx)
	g.Go(func() error { return web.Serve(listeners[HTTPPort]) })
	g.Go(func() error { return rpc.Serve(listeners[GRPCPort]) })
	g.Go(func() error {
		for {
			conn, err := listeners[TCPPort].Accept()
			if err != nil {
				return err
			}
			g.Go(func() error { echo(running, conn, name); return nil })
		}
	})
	<-running.Done()
	rpc.Stop()
	_, _ = web.Close(), listeners[TCPPort].Close()
	if err := g.Wait(); ctx.Err() == nil {
		return err
	}
	return nil
}

func handler(name string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/work", func(w http.ResponseWriter, r *http.Request) {
		delay, err := time.ParseDuration(r.URL.Query().Get("delay"))
		if err == nil {
			_, err = io.Copy(io.Discard, r.Body)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		select {
		case <-time.After(delay):
			fmt.Fprintln(w, name, cmp.Or(r.Header.Get("X-Envoy-Attempt-Count"), "1"))
		case <-r.Context().Done():
		}
	})
	mux.HandleFunc("/download", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, name)
		writeMessages(flushWriter{w}, immediately(), r.Context().Done())
	})
	mux.Handle("/websocket", websocket.Handler(func(ws *websocket.Conn) { echo(ws.Request().Context(), ws, name) }))
	return mux
}

type flushWriter struct{ w http.ResponseWriter }

func (f flushWriter) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}

// echo greets a client and returns its bytes until the connection or ctx ends.
func echo(ctx context.Context, conn net.Conn, name string) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := fmt.Fprintln(conn, name); err == nil {
		_, _ = io.Copy(conn, conn)
	}
}

// echoService greets and echoes on the bidirectional stream of gRPC's interoperability service.
type echoService struct {
	testpb.UnimplementedTestServiceServer
	name string
}

func (e echoService) FullDuplexCall(stream testpb.TestService_FullDuplexCallServer) error {
	for payload := (&testpb.Payload{Body: []byte(e.name + "\n")}); ; {
		if err := stream.Send(&testpb.StreamingOutputCallResponse{Payload: payload}); err != nil {
			return err
		}
		req, err := stream.Recv()
		if err != nil {
			return err
		}
		payload = req.GetPayload()
	}
}
