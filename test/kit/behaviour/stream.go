package behaviour

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
)

// stream is a TCP connection, a WebSocket, or the bodies of one request and its response. Read returns io.EOF only after an
// orderly end. One goroutine may read while another writes.
type stream interface {
	io.ReadWriter
	// closeWrite ends this direction in an orderly way.
	closeWrite()
	// release closes the socket. It interrupts Read and Write, and may be repeated.
	release()
	// abort ends the stream as a crash does.
	abort()
}

// streamPrefix starts a connection that is not HTTP. The stream's ID and a newline follow.
const streamPrefix = "\x00stream "

// dial does not wait for the server, unless the protocol has a handshake.
func dial(ctx context.Context, protocol Protocol, target Target, id string) (stream, error) {
	if protocol == GRPC {
		return dialGRPC(ctx, target, id)
	}
	conn, err := target.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	s := newSocket(conn)
	var result stream = s
	switch protocol {
	case HTTP, UndeclaredHTTP:
		_, err = fmt.Fprintf(conn, "POST /%s HTTP/1.1\r\nHost: %s\r\nTransfer-Encoding: chunked\r\n\r\n", id, target.Host)
		result = &chunked{socket: s, body: sync.OnceValues(func() (io.Reader, error) { return s.response(http.StatusOK) })}
	case WebSocket, DedicatedWebSocket:
		_, err = fmt.Fprintf(conn, "GET /%s HTTP/1.1\r\nHost: %s\r\n%sSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n\r\n",
			id, target.Host, upgradeHeaders, "AAAAAAAAAAAAAAAAAAAAAA==")
		if err == nil {
			_, err = s.response(http.StatusSwitchingProtocols)
		}
		result = &webSocket{socket: s, masks: true}
	default:
		_, err = io.WriteString(conn, streamPrefix+id+"\n")
	}
	if err != nil {
		s.release()
		return nil, err
	}
	return result, nil
}

// socket is a TCP connection.
type socket struct {
	conn *net.TCPConn
	in   *bufio.Reader
}

func newSocket(conn net.Conn) socket { return socket{conn.(*net.TCPConn), bufio.NewReader(conn)} }

func (s socket) Read(p []byte) (int, error)  { return s.in.Read(p) }
func (s socket) Write(p []byte) (int, error) { return s.conn.Write(p) }
func (s socket) closeWrite()                 { _ = s.conn.CloseWrite() }
func (s socket) release()                    { _ = s.conn.Close() }

func (s socket) abort() {
	_ = s.conn.SetLinger(0)
	s.release()
}

// response reads an HTTP response's headers, and returns its body.
func (s socket) response(want int) (io.Reader, error) {
	response, err := http.ReadResponse(s.in, nil)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != want {
		body, _ := io.ReadAll(io.LimitReader(response.Body, 200)) // it only explains the status
		return nil, fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	return response.Body, nil
}

func (s socket) writeFrame(header, p, trailer []byte) (int, error) {
	if _, err := (&net.Buffers{header, p, trailer}).WriteTo(s.conn); err != nil {
		return 0, err
	}
	return len(p), nil
}

// chunked reads the body of one HTTP/1.1 message, and writes that of the other.
type chunked struct {
	socket
	body func() (io.Reader, error)
	// head is sent with the first bytes, so that a server which has not written has not responded.
	head string
}

func (c *chunked) Read(p []byte) (int, error) {
	body, err := c.body()
	if err != nil {
		return 0, err
	}
	return body.Read(p)
}

func (c *chunked) Write(p []byte) (int, error) {
	header := fmt.Appendf(nil, "%s%x\r\n", c.head, len(p))
	c.head = ""
	return c.writeFrame(header, p, []byte("\r\n"))
}

func (c *chunked) closeWrite() { _, _ = c.Write(nil) }

const upgradeHeaders = "Upgrade: websocket\r\nConnection: Upgrade\r\n"

// The first bytes of WebSocket frames, and the flags of the second (RFC 6455, section 5.2).
const (
	binaryFrame = 0x82
	closeFrame  = 0x88
	maskedFlag  = 0x80
	length16    = 126
)

// webSocket has its own framing, because libraries cannot send a close frame and keep reading. A client's mask is zero.
type webSocket struct {
	socket
	masks bool
	// unread is what remains of the current frame.
	unread int
}

func (w *webSocket) Write(p []byte) (int, error) { return w.frame(binaryFrame, p) }

func (w *webSocket) closeWrite() { _, _ = w.frame(closeFrame, nil) }

func (w *webSocket) frame(kind byte, p []byte) (int, error) {
	header := []byte{kind, byte(min(len(p), length16))}
	if len(p) >= length16 {
		header = binary.BigEndian.AppendUint16(header, uint16(len(p)))
	}
	if w.masks {
		header[1] |= maskedFlag
		header = append(header, 0, 0, 0, 0)
	}
	return w.writeFrame(header, p, nil)
}

func (w *webSocket) Read(p []byte) (n int, err error) {
	kind := byte(binaryFrame)
	if w.unread == 0 {
		kind, err = w.readHeader()
	}
	if err == nil && kind == closeFrame {
		return 0, io.EOF
	}
	if err == nil {
		n, err = w.in.Read(p[:min(len(p), w.unread)])
		w.unread -= n
	}
	if errors.Is(err, io.EOF) {
		err = errors.New("closed without a close frame")
	}
	return n, err
}

func (w *webSocket) readHeader() (kind byte, err error) {
	var header [4]byte
	if _, err = io.ReadFull(w.in, header[:2]); err != nil {
		return 0, err
	}
	w.unread = int(header[1] &^ maskedFlag)
	if w.unread == length16 {
		_, err = io.ReadFull(w.in, header[2:])
		w.unread = int(binary.BigEndian.Uint16(header[2:]))
	}
	if err == nil && header[1]&maskedFlag != 0 {
		_, err = w.in.Discard(4)
	}
	return header[0], err
}
