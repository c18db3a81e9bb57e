package forward

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
)

// Protocol is the ALPN protocol of a tunnel. The follower sends a header, as JSON after a length of two bytes, and the leader
// confirms it with one byte. Until then the follower reads nothing from its client, so it can still try another leader.
const Protocol = "isthmus-forward/1"

// headerTimeout limits the exchange of the header.
const headerTimeout = 5 * time.Second

type header struct {
	Service Service          `json:"service"`
	Origin  *platform.Origin `json:"origin"`
}

// openTunnel returns a connection to a server of the leader.
func (f *Forwarder) openTunnel(ctx context.Context, h header) (net.Conn, error) {
	encoded, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	if len(encoded) > math.MaxUint16 {
		return nil, errors.New("this machine has too many addresses for one certificate; set --observe-listen to one of them")
	}
	tunnel, err := f.config.Dial(ctx, Protocol)
	if err != nil {
		return nil, err
	}
	return tunnel, exchange(ctx, tunnel, func() error {
		if _, err := tunnel.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(encoded))), encoded...)); err != nil {
			return err
		}
		_, err := io.ReadFull(tunnel, make([]byte, 1))
		return err
	})
}

// exchange runs one end's part of the header exchange. If that fails or takes too long, it closes the tunnel.
func exchange(ctx context.Context, tunnel net.Conn, run func() error) error {
	ctx, cancel := context.WithTimeout(ctx, headerTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { tunnel.Close() })
	err := run()
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		tunnel.Close()
		return fmt.Errorf("open a tunnel between replicas: %w", err)
	}
	return nil
}

// Receive passes the followers' tunnels to the leader's servers until ctx ends. tunnels must accept only replicas.
func (f *Forwarder) Receive(ctx context.Context, tunnels net.Listener) {
	acceptAll(ctx, tunnels, func(tunnel net.Conn) {
		var h header
		if err := exchange(ctx, tunnel, func() error { return f.confirm(tunnel, &h) }); err != nil {
			f.config.Log.Debug("rejected a connection that a replica has forwarded", "peer", tunnel.RemoteAddr().String(), "err", err)
			return
		}
		if !f.queues[h.Service].Offer(ctx, originConn{Conn: tunnel, origin: h.Origin}) {
			tunnel.Close()
		}
	})
}

// confirm reads a header into h, and confirms it if it is valid.
func (f *Forwarder) confirm(tunnel net.Conn, h *header) error {
	var length uint16
	if err := binary.Read(tunnel, binary.BigEndian, &length); err != nil {
		return err
	}
	encoded := make([]byte, length)
	if _, err := io.ReadFull(tunnel, encoded); err != nil {
		return err
	}
	if err := json.Unmarshal(encoded, h); err != nil {
		return err
	}
	if f.queues[h.Service] == nil || h.Origin == nil {
		return fmt.Errorf("invalid header for service %.40q", h.Service)
	}
	_, err := tunnel.Write([]byte{1})
	return err
}

// splice copies in both directions until the leader closes the tunnel, the client is gone or ctx ends.
func splice(ctx context.Context, client, tunnel net.Conn) {
	closeBoth := func() { client.Close(); tunnel.Close() }
	defer context.AfterFunc(ctx, closeBoth)()
	var upwards sync.WaitGroup
	upwards.Go(func() {
		_, err := io.Copy(tunnel, client)
		// A client that has only stopped sending still gets its response.
		if half, ok := tunnel.(interface{ CloseWrite() error }); err != nil || !ok || half.CloseWrite() != nil {
			closeBoth()
		}
	})
	_, _ = io.Copy(client, tunnel) // the client sees the end, whatever its cause
	closeBoth()
	upwards.Wait()
}
