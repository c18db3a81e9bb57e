package crowd

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/mesh"
)

const (
	// maxGossipers limits the members that run the gossip protocol of small federations.
	maxGossipers = 32
	// linkOfAges is the first byte of a gossip connection in a large federation.
	linkOfAges = 3
)

// peeked is a connection whose first bytes have been read into a buffer.
type peeked struct {
	net.Conn
	reader *bufio.Reader
}

func (p peeked) Read(b []byte) (int, error) { return p.reader.Read(b) }

// acceptGossip takes over a gossip connection to a member, unless it returns an error.
func (c *Crowd) acceptGossip(m *member, from mesh.ClusterName, raw net.Conn) error {
	conn := peeked{raw, bufio.NewReader(raw)}
	kind, err := conn.reader.Peek(1)
	if err = errors.Join(err, conn.SetDeadline(time.Time{})); err != nil {
		return err
	}
	if kind[0] == linkOfAges {
		c.group.Go(func() error {
			defer context.AfterFunc(c.ctx, func() { _ = conn.Close() })()
			defer func() { _ = conn.Close() }()
			if _, err := conn.reader.Discard(1); err == nil {
				reportAllAlive(conn)
			}
			return nil
		})
		return nil
	}
	list, err := c.gossiper(m)
	if err == nil {
		list.Accept(from, conn)
	}
	return err
}

// reportAllAlive returns each frame of a link with every age set to zero, until the connection ends. The peer thus gets what a
// real neighbour would send, without a thousand members that gossip with each other.
func reportAllAlive(conn net.Conn) {
	const header, idSize = 6, 8 // the header has the length, the members kept and the members added
	for {
		frame := make([]byte, header)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		kept, added := int(binary.BigEndian.Uint16(frame[2:])), int(binary.BigEndian.Uint16(frame[4:]))
		frame = append(frame, make([]byte, added*idSize+kept+added)...)
		if _, err := io.ReadFull(conn, frame[header:]); err != nil {
			return
		}
		clear(frame[header+added*idSize:])
		if _, err := conn.Write(frame); err != nil {
			return
		}
	}
}

// gossiper returns a member's gossip, which starts when the member is first dialled for it. Gossipers reach only each other and
// the control plane under test.
func (c *Crowd) gossiper(m *member) (*gossip.List, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if list := c.gossipers[m.name]; list != nil {
		return list, nil
	}
	if !c.config.Importing || len(c.gossipers) == maxGossipers || c.ctx.Err() != nil {
		return nil, errors.New("this member does not gossip")
	}
	list, err := gossip.New(gossip.Config{
		Trust:  func() *mesh.Trust { return m.trust },
		Sign:   func(message []byte) ([]byte, error) { return gossip.Sign(m.signer.Key, message) },
		Verify: func(mesh.ClusterName, []byte, []byte) error { return nil },
		Dial: func(ctx context.Context, other mesh.ClusterName) (net.Conn, error) {
			c.mu.Lock()
			gossips := c.gossipers[other] != nil
			c.mu.Unlock()
			if !gossips && other != c.trust.Self {
				return nil, errors.New("that member does not gossip")
			}
			return c.dialer(m).Dial(ctx, other, mesh.ALPNGossip)
		},
	})
	if err != nil {
		return nil, err
	}
	c.gossipers[m.name] = list
	c.group.Go(func() error { return list.Run(c.ctx) })
	return list, nil
}
