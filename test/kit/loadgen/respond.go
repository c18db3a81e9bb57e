package loadgen

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
)

// Receipt is what a server saw of a call. It sends one when the call begins, and one when the request has ended.
type Receipt struct {
	ID int
	Answer
	Stage Stage
}

// Stage is how much of a request has arrived.
type Stage string

// The stages. A request that breaks off gets no second receipt. Unclosed follows 5 s of waiting for the end of a whole payload.
const (
	Begun    Stage = "begun"
	Unclosed Stage = "unclosed"
	Complete Stage = "complete"
	Corrupt  Stage = "corrupt"
)

// Responder is the server of a Caller.
type Responder struct {
	testpb.UnimplementedTestServiceServer
	Name string
	// Report is called from several goroutines.
	Report func(Receipt)
}

// Respond serves the listeners, which are keyed by the application's ports, until one fails.
// The HTTP port also serves WebSockets and gRPC.
func (r Responder) Respond(listeners map[int]net.Listener) error {
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(24 * time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		return err
	}
	secure := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}}
	rpc := grpc.NewServer()
	testpb.RegisterTestServiceServer(rpc, r)
	web := &http.Server{Handler: r.handler(rpc), Protocols: new(http.Protocols)}
	web.Protocols.SetHTTP1(true)
	web.Protocols.SetUnencryptedHTTP2(true)

	failed := make(chan error, len(listeners))
	go func() { failed <- web.Serve(listeners[HTTPPort]) }()
	go func() { failed <- rpc.Serve(listeners[GRPCPort]) }()
	go func() { failed <- r.accept(listeners[TCPPort]) }()
	go func() { failed <- r.accept(tls.NewListener(listeners[TLSPort], secure)) }()
	return <-failed
}

// Listen opens the application's ports on every address.
func Listen(ctx context.Context) (map[int]net.Listener, error) {
	listeners := map[int]net.Listener{}
	for _, port := range []int{HTTPPort, GRPCPort, TCPPort, TLSPort} {
		l, err := (&net.ListenConfig{KeepAlive: -1}).Listen(ctx, "tcp", address("", port))
		if err != nil {
			return nil, err
		}
		listeners[port] = l
	}
	return listeners, nil
}

func (r Responder) accept(l net.Listener) error {
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			_ = r.converse(conn, Answer{}) // the client reports the failure
			_ = conn.Close()
		}()
	}
}

// converse serves a call on a byte stream.
func (r Responder) converse(stream io.ReadWriter, a Answer) error {
	in := bufio.NewReader(stream)
	var o Order
	if err := readLine(in, &o); err != nil {
		if errors.Is(err, errCorrupt) {
			r.Report(Receipt{Answer: Answer{Server: r.Name}, Stage: Corrupt})
		}
		return err
	}
	if err := r.take(o, in, a); err != nil || o.Kind == CallSend {
		return err
	}
	if err := r.answer(o, stream, a); err != nil || o.Kind != CallWebSocket || o.Abrupt {
		return err
	}
	_, err := io.Copy(io.Discard, in)
	return err
}

// take reads a request and works on it.
func (r Responder) take(o Order, in io.Reader, a Answer) error {
	a.Server = r.Name
	r.Report(Receipt{o.ID, a, Begun})
	err := payload{id: o.ID, size: o.Up}.verify(in)
	if err == nil && o.Kind != CallWebSocket && o.Kind != CallTLS { // their clients do not half-close
		late := time.AfterFunc(5*time.Second, func() { r.Report(Receipt{o.ID, a, Unclosed}) })
		err = verifyEnd(in)
		late.Stop()
	}
	switch {
	case err == nil:
		r.Report(Receipt{o.ID, a, Complete})
		time.Sleep(o.Work)
	case errors.Is(err, errCorrupt):
		r.Report(Receipt{o.ID, a, Corrupt})
	}
	return err
}

func (r Responder) answer(o Order, w io.Writer, a Answer) error {
	a.Server = r.Name
	if err := json.NewEncoder(w).Encode(a); err != nil {
		return err
	}
	return payload{id: -o.ID, size: o.Down}.write(w)
}

func (r Responder) handler(rpc http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		a := Answer{Path: req.URL.Path, Tag: req.Header.Get(TagHeader)}
		switch {
		case strings.HasPrefix(req.Header.Get("Content-Type"), "application/grpc"):
			rpc.ServeHTTP(w, req)
		case strings.EqualFold(req.Header.Get("Upgrade"), "websocket"):
			websocket.Server{Handler: func(ws *websocket.Conn) {
				ws.PayloadType = websocket.BinaryFrame
				if r.converse(ws, a) == nil {
					_ = ws.Close() // sends the close frame
				}
			}}.ServeHTTP(w, req)
		default:
			r.serveRequest(w, req, a)
		}
	}
}

func (r Responder) serveRequest(w http.ResponseWriter, req *http.Request, a Answer) {
	var o Order
	err := json.Unmarshal([]byte(req.Header.Get(orderHeader)), &o)
	if err == nil {
		err = r.take(o, req.Body, a)
	}
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	case o.Drop:
		panic(http.ErrAbortHandler)
	case o.Fail:
		http.Error(w, "failed as ordered", http.StatusServiceUnavailable)
	default:
		_ = r.answer(o, w, a) // the client reports the failure
	}
}

// FullDuplexCall serves a gRPC call.
func (r Responder) FullDuplexCall(stream testpb.TestService_FullDuplexCallServer) error {
	tag := strings.Join(metadata.ValueFromIncomingContext(stream.Context(), TagHeader), ",")
	return r.converse(&serverBytes{stream: stream}, Answer{Path: GRPCPath, Tag: tag})
}

// serverBytes is the server's side of grpcBytes.
type serverBytes struct {
	stream testpb.TestService_FullDuplexCallServer
	unread []byte
}

func (s *serverBytes) Write(b []byte) (int, error) {
	body := append([]byte(nil), b...)
	return len(b), s.stream.Send(&testpb.StreamingOutputCallResponse{Payload: &testpb.Payload{Body: body}})
}

func (s *serverBytes) Read(b []byte) (int, error) {
	if len(s.unread) == 0 {
		req, err := s.stream.Recv()
		if err != nil {
			return 0, err
		}
		s.unread = req.GetPayload().GetBody()
	}
	n := copy(b, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}
