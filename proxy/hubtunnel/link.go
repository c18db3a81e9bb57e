package hubtunnel

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"isthmus.dev/isthmus/proxy/tcpconn/relay"
)

const (
	// protocol is the ALPN name of the frames below.
	protocol = "isthmus-tunnel/1"
	// replyTimeout limits a write, and the wait for a frame that the peer sends at once.
	replyTimeout = 3 * time.Second
	// handshakeTimeout limits a TLS handshake, and a client's wait before its ClientHello.
	handshakeTimeout = 5 * time.Second
	// pingEvery keeps a parked connection's mapping in NATs and load balancers, whose idle limits start at 30 s.
	pingEvery = 15 * time.Second

	recordHeader = 5
	// maxPayload is the longest TLS record without encryption (RFC 8446, section 5.1), as a ClientHello is.
	maxPayload = recordHeader + 1<<14
)

// kind is the meaning of a frame.
type kind byte

const (
	// A hub responds to a member's handshake with accepted, or with refused and the reason.
	accepted kind = iota + 1
	refused
	// A member sends ping on a parked connection, and the hub responds with pong.
	ping
	pong
	// open has a client's first record. Its number is that of the waiting clients; between replicas it is the member's port.
	// leaving asks the member to make its clients reconnect. done is the response to both. After that to open, TLS ends
	// without a message, and the connection carries the client's bytes as they are.
	open
	leaving
	done
	// A replica sends watch to another, which then repeats ports: those with parked connections, two bytes each.
	watch
	ports
)

type frame struct {
	kind    kind
	number  uint16
	payload []byte
}

// link is an mTLS connection between two agents, until it carries a client.
type link struct {
	raw net.Conn
	tls *tls.Conn
}

// secure makes the handshake of tls.Client or tls.Server. The caller closes raw.
func secure(ctx context.Context, raw net.Conn, side func(net.Conn, *tls.Config) *tls.Conn, config *tls.Config) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	l := &link{raw: raw, tls: side(&recordReader{Conn: raw}, config)}
	if err := l.tls.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return l, nil
}

func (l *link) send(f frame) error {
	message := binary.BigEndian.AppendUint16([]byte{byte(f.kind)}, f.number)
	message = append(binary.BigEndian.AppendUint16(message, uint16(len(f.payload))), f.payload...)
	_ = l.raw.SetWriteDeadline(time.Now().Add(replyTimeout)) // it fails only if Write does
	_, err := l.tls.Write(message)
	return err
}

// receive waits for a frame. After a timeout it may be called again.
func (l *link) receive(within time.Duration) (frame, error) {
	_ = l.raw.SetReadDeadline(time.Now().Add(within)) // it fails only if Read does
	return readFrame(l.tls)
}

func readFrame(r io.Reader) (frame, error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return frame{}, err
	}
	size := binary.BigEndian.Uint16(head[3:])
	if size > maxPayload {
		return frame{}, fmt.Errorf("a frame has %d bytes (limit %d)", size, maxPayload)
	}
	f := frame{kind: kind(head[0]), number: binary.BigEndian.Uint16(head[1:]), payload: make([]byte, size)}
	if _, err := io.ReadFull(r, f.payload); err != nil {
		return frame{}, errors.New("incomplete frame: " + err.Error()) // not wrapped: a second attempt would be out of step
	}
	return f, nil
}

// recordReader never reads beyond the end of a TLS record. crypto/tls would otherwise buffer the bytes that follow the last frame.
type recordReader struct {
	net.Conn
	header []byte // of the next record, as far as it was read
	body   int    // bytes that remain of the current record
}

func (r *recordReader) Read(p []byte) (int, error) {
	if r.body > 0 {
		n, err := r.Conn.Read(p[:min(len(p), r.body)])
		r.body -= n
		return n, err
	}
	n, err := r.Conn.Read(p[:min(len(p), recordHeader-len(r.header))])
	if r.header = append(r.header, p[:n]...); len(r.header) == recordHeader {
		r.body, r.header = int(binary.BigEndian.Uint16(r.header[3:])), r.header[:0]
	}
	return n, err
}

// readHello reads a client's first TLS record.
func readHello(client net.Conn) ([]byte, bool) {
	const handshakeRecord = 22
	_ = client.SetReadDeadline(time.Now().Add(handshakeTimeout)) // it fails only if Read does
	record := make([]byte, recordHeader)
	if _, err := io.ReadFull(client, record); err != nil || record[0] != handshakeRecord {
		return nil, false
	}
	size := int(binary.BigEndian.Uint16(record[3:]))
	if recordHeader+size > maxPayload {
		return nil, false
	}
	record = append(record, make([]byte, size)...)
	_, err := io.ReadFull(client, record[recordHeader:])
	return record, err == nil
}

// reset closes a connection so that Envoy also closes the one before it, which it would keep open after an orderly close.
func reset(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // it fails only if c is closed
	}
	_ = c.Close()
}

// join sends first to the server, and copies both directions until they or ctx end. It closes both connections.
func join(ctx context.Context, client, server net.Conn, first []byte) {
	closeBoth := func() { _, _ = client.Close(), server.Close() }
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	_, _ = client.SetDeadline(time.Time{}), server.SetDeadline(time.Time{})
	proxied, ok := client.(*tls.Conn)
	if !ok {
		relay.Join(relay.Wrap(client), relay.Wrap(server), first)
		return
	}
	// TLS to an HTTPS_PROXY with the scheme https carries no resets.
	pass := func(to interface {
		io.Writer
		CloseWrite() error
	}, from io.Reader) {
		if _, err := io.Copy(to, from); err != nil || to.CloseWrite() != nil {
			closeBoth()
		}
	}
	var back sync.WaitGroup
	defer back.Wait()
	back.Go(func() { pass(proxied, server) })
	if _, err := server.Write(first); err == nil {
		pass(server.(*net.TCPConn), proxied)
	}
}
