package detect

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"isthmus.dev/isthmus/proxy/tcpconn/relay"
)

// maxHead limits the bytes that are read to find a name. It exceeds Envoy's limit of a request's headers.
const maxHead = 128 << 10

// Opening is what the start of a connection says about its destination.
type Opening struct {
	TLS bool
	// Name is the SNI, or the first request's Host. It is empty for a request to a forward proxy.
	Name string
	// Ordinary is set for HTTP that Envoy can pass on. Name may then be unknown.
	Ordinary bool
}

// OpenNamed is [Port.Open] for a connection whose destination may depend on a name. named returns no connection if it does not.
func (p Port) OpenNamed(client *relay.Conn, first []byte, opaque func() (*relay.Conn, error), named func(Opening) (*relay.Conn, error)) (
	server *relay.Conn, unsent []byte, err error,
) {
	return p.open(client, first, opaque, func(first []byte, found protocol) (*relay.Conn, []byte, error) {
		o := Opening{TLS: found == isTLS, Ordinary: found == isHTTP}
		_ = client.SetReadDeadline(time.Now().Add(stallLimit)) // if it fails, so does the read
		switch in := record(client, &first); {
		case o.TLS:
			o.Name = serverName(in)
		case !bytes.HasPrefix(first, []byte(http2.ClientPreface)): // an HTTP/2 client may wait for the server's settings
			if head, err := readHTTP1(in); err == nil {
				o = head
			}
		}
		server, err := named(o)
		return server, first, err
	})
}

// Authority returns the Host of the first request that Envoy sends on a connection, and all bytes that have been read.
func Authority(envoy io.Reader, first []byte) (host string, read []byte, err error) {
	in := record(envoy, &first)
	if start, err := in.Peek(4); err != nil || string(start) != http2.ClientPreface[:4] {
		o, err := readHTTP1(in)
		return o.Name, first, err
	}
	if _, err := in.Discard(len(http2.ClientPreface)); err != nil {
		return "", nil, err
	}
	frames := http2.NewFramer(io.Discard, in)
	frames.SetMaxReadFrameSize(maxHead)
	frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil) // the initial size of the table (RFC 9113, section 6.5.2)
	for {
		frame, err := frames.ReadFrame()
		if err != nil {
			return "", nil, err
		}
		if headers, ok := frame.(*http2.MetaHeadersFrame); ok {
			return headers.PseudoValue("authority"), first, nil
		}
	}
}

// record reads first and then a connection, whose bytes it appends to first.
func record(conn io.Reader, first *[]byte) *bufio.Reader {
	return bufio.NewReader(io.MultiReader(bytes.NewReader(*first), io.TeeReader(io.LimitReader(conn, maxHead), (*recording)(first))))
}

type recording []byte

func (r *recording) Write(p []byte) (int, error) {
	*r = append(*r, p...)
	return len(p), nil
}

// readHTTP1 reads a request's head. It rejects nothing, because Envoy or the server does that.
func readHTTP1(in *bufio.Reader) (Opening, error) {
	var request []string
	host, upgrade := "", ""
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return Opening{}, err
		}
		switch name, value, _ := strings.Cut(strings.ToLower(strings.TrimSpace(line)), ":"); {
		case len(request) == 0:
			request = strings.Fields(line)
		case name == "host":
			host = strings.TrimSpace(value)
		case name == "upgrade":
			upgrade = strings.TrimSpace(value)
		case name != "":
		case len(request) < 2 || request[1][0] != '/' && request[1] != "*":
			return Opening{}, nil
		default:
			return Opening{Name: host, Ordinary: host != "" && request[1] != "*" && (upgrade == "" || upgrade == "websocket")}, nil
		}
	}
}

// serverName returns the SNI of a ClientHello, or "".
func serverName(in io.Reader) (name string) {
	config := &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		name = hello.ServerName
		return nil, errors.ErrUnsupported
	}}
	_ = tls.Server(readOnly{in: in}, config).Handshake() // it always fails
	return name
}

// readOnly has the methods that a handshake uses up to the ClientHello.
type readOnly struct {
	net.Conn
	in io.Reader
}

func (c readOnly) Read(p []byte) (int, error) { return c.in.Read(p) }
func (readOnly) Write([]byte) (int, error)    { return 0, errors.ErrUnsupported }
