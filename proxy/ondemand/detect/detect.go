// Package detect finds HTTP in a workload's connections to ports that declare no protocol.
//
// The control plane asks for Envoy's HTTP inspector there, which discards the bytes of a client that closes at once. [Listeners]
// replaces the inspector with a detour through the agent, where [Port.Open] reads the first bytes.
// See docs/design/routing.md#protocol-detection.
package detect

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"isthmus.dev/isthmus/proxy/tcpconn/relay"
	"isthmus.dev/isthmus/xds"
)

// stallLimit is how long an incomplete first line may stall on a port that otherwise waits for ever.
const stallLimit = 5 * time.Second

// Port describes the detection at one address and port.
type Port struct {
	// Silence is how long a client may send nothing before the server gets the chance to speak first. 0 means for ever.
	Silence time.Duration
	// SNI is set if routes depend on the ClientHello of the application's own TLS.
	SNI bool
}

// Dialer connects to one of Envoy's sockets, by its file name, on behalf of the client.
type Dialer func(socket string) (*relay.Conn, error)

// Open returns the connection to Envoy that suits the client's protocol, and the client's bytes that are still to be sent on
// it. first are those that the caller has read already.
func (p Port) Open(client *relay.Conn, first []byte, dial Dialer) (server *relay.Conn, unsent []byte, err error) {
	opaque := func() (*relay.Conn, error) { return dial(xds.LoadedSocket) }
	return p.open(client, first, opaque, func(first []byte, found protocol) (*relay.Conn, []byte, error) {
		if found == isTLS && !p.SNI {
			return nil, first, nil
		}
		server, err := dial(inspectSocket)
		return server, bytes.TrimLeft(first, "\r\n"), err
	})
}

// diversion connects a client that sends HTTP or TLS. It returns no connection for one that is to be treated as opaque.
type diversion func(first []byte, found protocol) (server *relay.Conn, unsent []byte, err error)

func (p Port) open(client *relay.Conn, first []byte, opaque func() (*relay.Conn, error), divert diversion) (
	server *relay.Conn, unsent []byte, err error,
) {
	defer func() { _ = client.SetReadDeadline(time.Time{}) }()
	if p.Silence > 0 {
		_ = client.SetReadDeadline(time.Now().Add(p.Silence)) // if it fails, so does the read
	}
	if len(first) == 0 && !relay.Readable(client) {
		server, err = opaque()
		if err != nil || !relay.SpeaksFirst(client, server) {
			return server, nil, err
		}
	}
	first, found := p.read(client, first)
	if found != isOpaque {
		var other *relay.Conn
		if other, first, err = divert(first, found); other != nil || err != nil {
			if server != nil {
				_ = server.Close() // it has carried no byte
			}
			return other, first, err
		}
	}
	if server == nil {
		server, err = opaque()
	}
	return server, first, err
}

// read appends the client's bytes to first until they show the protocol, stall or end.
func (p Port) read(client *relay.Conn, first []byte) ([]byte, protocol) {
	for {
		if found := classify(first); found != undecided {
			return first, found
		}
		_ = client.SetReadDeadline(time.Now().Add(cmp.Or(p.Silence, stallLimit))) // if it fails, so does the read
		first = slices.Grow(first, 512)
		n, err := client.Read(first[len(first):cap(first)])
		if err != nil {
			return first, isOpaque
		}
		first = first[:len(first)+n]
	}
}
