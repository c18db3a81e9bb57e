package hubrelay

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
)

const (
	maxData  = 16 << 10
	maxFrame = maxData + 256
	// flushTimeout is how long the last bytes of a closed connection may take to leave.
	flushTimeout = 5 * time.Second
)

// frames is either end of the RPC Connect.
type frames interface {
	Send(*peerrpc.Frame) error
	Recv() (*peerrpc.Frame, error)
}

// connect starts the RPC Connect and returns it as a connection. ctx limits only the wait for the confirmation.
func connect(ctx context.Context, client peerrpc.RelayClient, first *peerrpc.Frame) (net.Conn, error) {
	streaming, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	stream, err := client.Connect(streaming, grpc.MaxCallRecvMsgSize(maxFrame))
	if err == nil {
		_ = stream.Send(first) // Recv returns the reason of a failure
		_, err = stream.Recv()
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	near, far := net.Pipe()
	// The goroutines end with near, or with the connection that carries the RPC.
	go receive(stream, far)
	go func() {
		send(stream, far)
		_ = stream.CloseSend()
	}()
	return &closer{Conn: near, closed: sync.OnceFunc(func() { time.AfterFunc(flushTimeout, cancel) })}, nil
}

type closer struct {
	net.Conn
	closed func()
}

func (c *closer) Close() error {
	c.closed()
	return c.Conn.Close()
}

// receive copies frames to conn, and closes conn at their end.
func receive(stream frames, conn net.Conn) {
	defer conn.Close()
	for {
		frame, err := stream.Recv()
		if err != nil || len(frame.GetData()) > maxData {
			return
		}
		if _, err := conn.Write(frame.GetData()); err != nil {
			return
		}
	}
}

// send copies conn to frames until either ends.
func send(stream frames, conn net.Conn) {
	buffer := make([]byte, maxData)
	for {
		n, err := conn.Read(buffer)
		// gRPC does not allow a message to change after Send.
		if n > 0 && stream.Send(&peerrpc.Frame{Data: append([]byte(nil), buffer[:n]...)}) != nil || err != nil {
			return
		}
	}
}

// Listener returns a listener that accepts the connections of l, and those that arrive indirectly.
func (s *Service) Listener(l net.Listener) net.Listener {
	return &listener{Listener: l, indirect: s.arrived, direct: make(chan accepted), closed: make(chan struct{})}
}

type accepted struct {
	conn net.Conn
	err  error
}

// listener is for one goroutine that calls Accept.
type listener struct {
	net.Listener
	indirect  <-chan net.Conn
	direct    chan accepted
	accepting bool // a goroutine will send to direct
	closed    chan struct{}
	closing   sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	if !l.accepting {
		l.accepting = true
		go l.acceptDirect()
	}
	select {
	case conn := <-l.indirect:
		return conn, nil
	case a := <-l.direct:
		l.accepting = false
		return a.conn, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) acceptDirect() {
	conn, err := l.Listener.Accept()
	select {
	case l.direct <- accepted{conn, err}:
	case <-l.closed:
		if err == nil {
			_ = conn.Close()
		}
	}
}

func (l *listener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return l.Listener.Close()
}
