package loadgen

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
)

// Kind is how a call travels.
type Kind string

// The kinds of calls. CallSend writes to a TCP connection and closes it at once, so only the server knows the result.
const (
	CallGet       Kind = "get"
	CallPost      Kind = "post"
	CallGRPC      Kind = "grpc"
	CallWebSocket Kind = "websocket"
	CallTCP       Kind = "tcp"
	CallTLS       Kind = "tls"
	CallSend      Kind = "send"
)

// HTTP reports whether proxies see such a call as a request.
func (k Kind) HTTP() bool {
	return k == CallGet || k == CallPost || k == CallGRPC || k == CallWebSocket
}

const (
	// TLSPort is where Respond terminates TLS.
	TLSPort = 8443
	// GRPCPath is the path of every gRPC call.
	GRPCPath = "/grpc.testing.TestService/FullDuplexCall"
	// TagHeader is a request header that the server reports back.
	TagHeader = "x-tag"

	orderHeader = "x-order"
)

// Order tells the server what a call consists of.
type Order struct {
	ID   int
	Kind Kind
	// Up and Down are the sizes of the payloads of the request and the response.
	Up, Down int
	// Work is how long the server waits before it responds.
	Work time.Duration `json:",omitempty"`
	// Fail makes the server respond to a GET or POST with 503.
	Fail bool `json:",omitempty"`
	// Drop makes the server close the connection of a GET or POST instead of responding.
	Drop bool `json:",omitempty"`
	// Abrupt makes the server close a WebSocket as soon as it has written, instead of waiting for the client to close it.
	Abrupt bool `json:",omitempty"`
}

// Call is one exchange with a server of Respond. Both sides verify every byte.
type Call struct {
	Order
	// Address is where to connect. Host is the authority, or the SNI.
	Address, Host string
	Path          string
	Header        map[string]string
	// Slow makes the client pause while it writes and while it reads.
	Slow bool
	// Pause is the time between connecting and the first byte.
	Pause time.Duration
	// Reuse keeps an HTTP or gRPC connection for later calls.
	Reuse bool
	// Stall makes the client stop reading the response until Resume.
	Stall bool
	// Hold keeps a stream or a connection idle between its order and its payload, until Resume.
	Hold     bool
	Patience time.Duration

	resumed <-chan struct{}
}

// Outcome is what the client saw of a call.
type Outcome struct {
	ID int
	Answer
	// Status is the HTTP status of a GET or POST, if there was one.
	Status  int    `json:",omitempty"`
	Err     string `json:",omitempty"`
	Corrupt bool   `json:",omitempty"`
}

// Answer is the first line of a response: who responded, and what it received.
type Answer struct {
	Server    string
	Path, Tag string `json:",omitempty"`
}

// Caller makes calls. Its zero value is ready for concurrent use.
type Caller struct {
	mu      sync.Mutex // guards all fields
	web     map[string]*http.Transport
	rpc     map[string]*grpc.ClientConn
	resumed chan struct{}
}

// Resume lets the stalled and held calls go on.
func (c *Caller) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.resumed != nil {
		close(c.resumed)
		c.resumed = nil
	}
}

func (c *Caller) gate() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.resumed == nil {
		c.resumed = make(chan struct{})
	}
	return c.resumed
}

// Close closes the connections that were kept for reuse.
func (c *Caller) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.web {
		t.CloseIdleConnections()
	}
	for _, conn := range c.rpc {
		_ = conn.Close()
	}
}

// Do makes one call.
func (c *Caller) Do(ctx context.Context, call Call) Outcome {
	ctx, cancel := context.WithTimeout(ctx, call.Patience)
	defer cancel()
	out := Outcome{ID: call.ID}
	call.resumed = c.gate()
	var err error
	switch call.Kind {
	case CallGet, CallPost:
		err = c.request(ctx, call, &out)
	case CallGRPC:
		err = c.stream(ctx, call, &out)
	default:
		err = call.connect(ctx, &out)
	}
	if err != nil {
		out.Err, out.Corrupt = err.Error(), errors.Is(err, errCorrupt)
	}
	return out
}

func (call Call) dial(ctx context.Context) (net.Conn, error) {
	conn, err := dial(ctx, "tcp", call.Address)
	if err == nil {
		time.Sleep(call.Pause)
	}
	return conn, err
}

func (call Call) send(w io.Writer) error {
	if err := json.NewEncoder(w).Encode(call.Order); err != nil {
		return err
	}
	if call.Hold {
		<-call.resumed
	}
	return payload{call.ID, call.Up, call.Slow}.write(w)
}

func (call Call) receive(r io.Reader, out *Outcome) error {
	in := bufio.NewReader(r)
	if err := readLine(in, &out.Answer); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	response := payload{-call.ID, call.Down, call.Slow}
	if call.Kind == CallWebSocket && !call.Abrupt {
		return response.verify(in)
	}
	return response.verifyAll(in)
}

func readLine(in *bufio.Reader, v any) error {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return err
	}
	if err := json.Unmarshal(line, v); err != nil {
		return fmt.Errorf("%w: %.80q", errCorrupt, line)
	}
	return nil
}

func (c *Caller) transport(call Call) *http.Transport {
	t := &http.Transport{
		DisableKeepAlives: !call.Reuse, MaxIdleConnsPerHost: 8,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return call.dial(ctx) },
	}
	if !call.Reuse {
		return t
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.web == nil {
		c.web = map[string]*http.Transport{}
	}
	if c.web[call.Host] == nil {
		c.web[call.Host] = t
	}
	return c.web[call.Host]
}

func (c *Caller) request(ctx context.Context, call Call, out *Outcome) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+call.Host+call.Path, nil)
	if err != nil {
		return err
	}
	if call.Kind == CallPost {
		body, w := io.Pipe()
		go func() { w.CloseWithError(payload{call.ID, call.Up, call.Slow}.write(w)) }()
		req.Method, req.Body, req.ContentLength = http.MethodPost, body, int64(call.Up)
	}
	order, _ := json.Marshal(call.Order) // numbers and strings
	req.Header.Set(orderHeader, string(order))
	for name, value := range call.Header {
		req.Header.Set(name, value)
	}
	resp, err := c.transport(call).RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if out.Status = resp.StatusCode; out.Status != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 200)) // only for the message
		return fmt.Errorf("%s: %s", resp.Status, text)
	}
	if call.Stall {
		select {
		case <-call.resumed:
		case <-ctx.Done():
		}
	}
	return call.receive(resp.Body, out)
}

// channel returns a gRPC connection and the function to call after its use.
func (c *Caller) channel(call Call) (*grpc.ClientConn, func(), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := c.rpc[call.Host]; conn != nil && call.Reuse {
		conn.ResetConnectBackoff()
		return conn, func() {}, nil
	}
	conn, err := grpc.NewClient("passthrough:///"+call.Host, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return call.dial(ctx) }))
	if err != nil || !call.Reuse {
		return conn, func() { _ = conn.Close() }, err
	}
	if c.rpc == nil {
		c.rpc = map[string]*grpc.ClientConn{}
	}
	c.rpc[call.Host] = conn
	return conn, func() {}, nil
}

func (c *Caller) stream(ctx context.Context, call Call, out *Outcome) error {
	conn, done, err := c.channel(call)
	if err != nil {
		return err
	}
	defer done()
	stream, err := testpb.NewTestServiceClient(conn).FullDuplexCall(metadata.NewOutgoingContext(ctx, metadata.New(call.Header)))
	if err != nil {
		return err
	}
	s := &grpcBytes{stream: stream}
	// After io.EOF from a write, the next read has the status.
	if err := errors.Join(call.send(s), stream.CloseSend()); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return call.receive(s, out)
}

// connect makes a call that has a connection of its own.
func (call Call) connect(ctx context.Context, out *Outcome) error {
	conn, err := call.dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	var stream io.ReadWriter = conn
	switch call.Kind {
	case CallTLS:
		stream = tls.Client(conn, &tls.Config{ServerName: call.Host, InsecureSkipVerify: true}) // Respond has a throwaway certificate
	case CallWebSocket:
		if stream, err = call.upgrade(conn); err != nil {
			return err
		}
	}
	if err := call.send(stream); err != nil || call.Kind == CallSend {
		return err
	}
	if tcp, ok := stream.(*net.TCPConn); ok {
		if err := tcp.CloseWrite(); err != nil {
			return err
		}
	}
	return call.receive(stream, out)
}

func (call Call) upgrade(conn net.Conn) (*websocket.Conn, error) {
	location, err := url.Parse("ws://" + call.Host + call.Path)
	if err != nil {
		return nil, err
	}
	cfg := &websocket.Config{Location: location, Origin: location, Version: websocket.ProtocolVersionHybi13, Header: http.Header{}}
	for name, value := range call.Header {
		cfg.Header.Set(name, value)
	}
	ws, err := websocket.NewClient(cfg, conn)
	if err == nil {
		ws.PayloadType = websocket.BinaryFrame
	}
	return ws, err
}
