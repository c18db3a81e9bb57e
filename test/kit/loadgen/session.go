package loadgen

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"
)

// Protocol is the kind of a long-lived session.
type Protocol string

// The protocols of sessions. On a download the server sends the messages; on the others it echoes the client's.
const (
	GRPC      Protocol = "gRPC stream"
	Download  Protocol = "download"
	WebSocket Protocol = "WebSocket"
	TCP       Protocol = "TCP session"
)

// Session describes a long-lived connection or stream.
type Session struct {
	Protocol Protocol
	// Idle sessions carry no data between the greeting and the final check. A download cannot be idle.
	Idle bool
}

// Busy returns one busy session of each protocol.
func Busy() []Session {
	return []Session{{Protocol: GRPC}, {Protocol: Download}, {Protocol: WebSocket}, {Protocol: TCP}}
}

func (s Session) String() string {
	if s.Idle {
		return "idle " + string(s.Protocol)
	}
	return "busy " + string(s.Protocol)
}

// SessionResult is the record of one session.
type SessionResult struct {
	Session Session
	Server  string
	Ended   time.Time
	// Err is why the session counts as cut. It is empty if the session worked to the end.
	Err string `json:",omitempty"`
}

// channel is an open session. The server's first line is its name, and every later line is a message.
type channel struct {
	in    *bufio.Reader
	out   io.Writer // nil for a download
	close func()
}

// open opens a session, and tries again until the server named via holds it.
func open(ctx context.Context, p Protocol, host, via string) (channel, string, error) {
	for deadline := time.Now().Add(patience); ; {
		c, server, err := greet(p, host)
		if err == nil && via != "" && server != via {
			c.close()
			err = fmt.Errorf("reached %s, want %s", server, via)
		}
		if err == nil {
			return c, server, nil
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return channel{}, "", fmt.Errorf("open a %s to %s: %w", p, host, err)
		}
		time.Sleep(messageInterval)
	}
}

func greet(p Protocol, host string) (c channel, server string, err error) {
	switch p {
	case GRPC:
		c, err = openGRPC(host)
	case Download:
		c, err = openDownload(host)
	case WebSocket:
		c, err = openWebSocket(host)
	case TCP:
		c, err = openTCP(host)
	default:
		err = errors.New("unknown protocol")
	}
	if err != nil {
		return channel{}, "", err
	}
	defer time.AfterFunc(patience, c.close).Stop()
	if _, err := fmt.Fscanln(c.in, &server); err != nil {
		c.close()
		return channel{}, "", fmt.Errorf("read the greeting: %w", err)
	}
	return c, server, nil
}

func openTCP(host string) (channel, error) {
	conn, err := dial(context.Background(), "tcp", address(host, TCPPort))
	if err != nil {
		return channel{}, err
	}
	return channel{bufio.NewReader(conn), conn, func() { _ = conn.Close() }}, nil
}

func openWebSocket(host string) (channel, error) {
	cfg, err := websocket.NewConfig("ws://"+address(host, HTTPPort)+"/websocket", "http://"+host)
	if err != nil {
		return channel{}, err
	}
	conn, err := dial(context.Background(), "tcp", cfg.Location.Host)
	if err != nil {
		return channel{}, err
	}
	hangUp := func() { _ = conn.Close() }
	defer time.AfterFunc(patience, hangUp).Stop()
	ws, err := websocket.NewClient(cfg, conn)
	if err != nil {
		hangUp()
		return channel{}, err
	}
	return channel{bufio.NewReader(ws), ws, hangUp}, nil
}

func openDownload(host string) (channel, error) {
	client := http.Client{Transport: &http.Transport{DialContext: dial, ResponseHeaderTimeout: patience}}
	resp, err := client.Get("http://" + address(host, HTTPPort) + "/download")
	if err != nil {
		return channel{}, err
	}
	hangUp := func() { _ = resp.Body.Close(); client.CloseIdleConnections() }
	if resp.StatusCode != http.StatusOK {
		hangUp()
		return channel{}, errors.New(resp.Status)
	}
	return channel{in: bufio.NewReader(resp.Body), close: hangUp}, nil
}

func openGRPC(host string) (channel, error) {
	conn, err := grpc.NewClient("passthrough:///"+address(host, GRPCPort),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return dial(ctx, "tcp", to) }))
	if err != nil {
		return channel{}, err
	}
	hangUp := func() { _ = conn.Close() }
	stream, err := testpb.NewTestServiceClient(conn).FullDuplexCall(context.Background())
	if err != nil {
		hangUp()
		return channel{}, err
	}
	s := &grpcBytes{stream: stream}
	return channel{bufio.NewReader(s), s, hangUp}, nil
}

// grpcBytes presents a bidirectional stream as a byte stream.
type grpcBytes struct {
	stream testpb.TestService_FullDuplexCallClient
	unread []byte
}

func (g *grpcBytes) Write(b []byte) (int, error) {
	// SendMsg may read the message after it returns, and the caller may reuse b.
	body := append([]byte(nil), b...)
	if err := g.stream.Send(&testpb.StreamingOutputCallRequest{Payload: &testpb.Payload{Body: body}}); err != nil {
		return 0, err
	}
	return len(b), nil
}

func (g *grpcBytes) Read(b []byte) (int, error) {
	if len(g.unread) == 0 {
		resp, err := g.stream.Recv()
		if err != nil {
			return 0, err
		}
		g.unread = resp.GetPayload().GetBody()
	}
	n := copy(b, g.unread)
	g.unread = g.unread[n:]
	return n, nil
}
