package crowd

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// subscribe makes a member import from the control plane under test, and from no other. Its connection carries the streams that a
// real member's does: the catalogue, telemetry, and the offer to call back.
func (c *Crowd) subscribe(m *member) (err error) {
	two := *m.trust
	first, _ := two.Member(c.trust.Self)
	self, _ := two.Member(m.name)
	two.Members = []mesh.Member{*first, *self}
	trust := func() *mesh.Trust { return &two }
	var viewer *stream.Viewer
	m.subscriber, err = streams.NewSubscriber(streams.SubscriberConfig{
		Dir: filepath.Join(c.dir, string(m.name), "peers"), Trust: trust, Verifier: c.anchors, Document: m.document,
		Send: func(context.Context, ...mesh.Update) error { return nil },
		Dial: func(ctx context.Context, hub mesh.ClusterName) (net.Conn, error) {
			if err := c.dials.Acquire(ctx, 1); err != nil {
				return nil, err
			}
			defer c.dials.Release(1)
			return c.dialer(m).Dial(ctx, hub, mesh.ALPNSync)
		},
		Documents: func(_ mesh.ClusterName, chain []*documentpb.Signed) error {
			if len(chain) == 0 {
				return nil
			}
			newest, err := c.documents.decode(chain[len(chain)-1])
			if err == nil {
				m.held.Store(newest)
				m.publisher.DocumentChanged()
			}
			return err
		},
		Beside: func(ctx context.Context, hub mesh.ClusterName, conn grpc.ClientConnInterface) {
			if _, err := peerrpc.NewRelayClient(conn).Listen(ctx, &peerrpc.ListenRequest{}); err == nil {
				viewer.Follow(ctx, hub, conn)
			}
		},
	})
	if err != nil {
		return err
	}
	viewer = stream.NewViewer(stream.ViewerConfig{
		Trust:     func() *mesh.Trust { return m.trust }, // the number of members decides whether it requests metrics
		Catalogue: m.subscriber.Held, Take: func(mesh.ClusterName, observe.Reading) {},
	})
	c.group.Go(func() error { return m.subscriber.Run(c.ctx) })
	return nil
}

func (c *Crowd) anchors() *anchor.Verifier { return c.verifier }

// dialer is patient, because the whole crowd shares one machine with the control plane.
func (c *Crowd) dialer(m *member) *tunnel.Dialer {
	return &tunnel.Dialer{
		Trust: func() *mesh.Trust { return m.trust }, Verifier: c.anchors,
		Certificate:    func() (*tls.Certificate, error) { return m.certificate, nil },
		ConnectTimeout: 10 * time.Second, HandshakeTimeout: 10 * time.Second,
	}
}

// document returns the version of the newest federation document that the member has received.
func (m *member) document() streams.DocumentVersion {
	d := m.held.Load()
	return streams.DocumentVersion{Term: d.Version.Term, Seq: d.Version.Seq, Hash: d.Hash}
}

// documents decodes each federation document once for the whole crowd, and verifies none.
type documents struct {
	mu   sync.Mutex // guards last
	last *document.Sealed
}

func (d *documents) decode(wire *documentpb.Signed) (*document.Sealed, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last == nil || !bytes.Equal(d.last.Wire().GetPayload(), wire.GetPayload()) {
		decoded, err := document.Claimed(wire)
		if err != nil {
			return nil, err
		}
		d.last = decoded
	}
	return d.last, nil
}

// Current returns the number of members that are connected to the control plane under test, and have both its services and the newest
// document that any member has. It needs [Config].Importing.
func (c *Crowd) Current() (n int) {
	var newest document.Version
	for _, m := range c.members {
		if v := m.held.Load().Version; v.Compare(newest) > 0 {
			newest = v
		}
	}
	for _, m := range c.members {
		status := m.subscriber.Status()
		if len(status) == 1 && status[0].Connected && status[0].Services > 0 && m.held.Load().Version == newest {
			n++
		}
	}
	return n
}
