package hubtunnel

import (
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
)

const (
	// portsEvery is the heartbeat between replicas.
	portsEvery = time.Second
	// replicasFile has the latest list, for a restart without a control plane.
	replicasFile = "hub-replicas"
)

// replicas knows which members have parked at the hub's other gateways. A load balancer with source affinity sends all of a
// member's connections to one of them, and clients to any.
type replicas struct {
	*Service
	listed  bell.Bell // rung when addresses changes
	changed bell.Bell // rung when held changes

	mu        sync.Mutex          // guards the following
	addresses string              // as HealthAck.replicas has them
	held      map[string][]uint16 // by the address of each replica that is connected
}

func newReplicas(s *Service) *replicas { return &replicas{Service: s, held: map[string][]uint16{}} }

// own returns the address at which the other replicas reach this one: the source of its route to the hub's address, or else of
// its default route. IPv4 comes first, unless it is link-local, as in the IPv6 pods of EKS. Connecting a UDP socket sends nothing.
func (r *replicas) own() string {
	c := r.config.Load()
	for _, ipv6 := range []bool{false, true} {
		for _, address := range append(slices.Clone(c.Addresses), "192.0.2.1:9", "[2001:db8::1]:9") {
			to, err := netip.ParseAddrPort(address)
			if err != nil || to.Addr().Is6() != ipv6 {
				continue
			}
			conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
			if err != nil {
				continue
			}
			_ = conn.Close()
			if from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(); !from.IsLinkLocalUnicast() {
				return netip.AddrPortFrom(from, c.Port).String()
			}
		}
	}
	return ""
}

// list sets the addresses of all replicas.
func (r *replicas) list(addresses string) {
	r.mu.Lock()
	changed := r.addresses != addresses
	r.addresses = addresses
	r.mu.Unlock()
	if !changed {
		return
	}
	r.listed.Ring()
	if err := r.State.Write(replicasFile, []byte(addresses)); err != nil {
		r.Log.Warn("cannot store the addresses of the hub's replicas", "err", err)
	}
}

func (r *replicas) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.FieldsFunc(r.addresses, func(c rune) bool { return c == ',' })
}

// run follows each replica until ctx ends. One that is no longer listed stays until its connection ends, because a control plane
// that has just started lists only some.
func (r *replicas) run(ctx context.Context) {
	stored, _ := r.State.Read(replicasFile) // none before the first list
	r.mu.Lock()
	if r.addresses == "" {
		r.addresses = string(stored)
	}
	r.mu.Unlock()
	var work sync.WaitGroup
	defer work.Wait()
	var followed sync.Map
	for range r.listed.Watch(ctx) {
		own := r.own()
		for _, address := range r.all() {
			if _, running := followed.LoadOrStore(address, true); running || address == own {
				continue
			}
			work.Go(func() {
				defer r.listed.Ring() // it may be listed again by now
				defer followed.Delete(address)
				retry := backoff.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
				for ok := true; ok && slices.Contains(r.all(), address); ok = retry.Wait(ctx) {
					r.follow(ctx, address)
				}
			})
		}
	}
}

// follow records a replica's ports until the connection ends.
func (r *replicas) follow(ctx context.Context, address string) {
	l := r.connect(ctx, address, frame{kind: watch})
	if l == nil {
		return
	}
	defer reset(l.raw)
	defer context.AfterFunc(ctx, func() { reset(l.raw) })()
	for connected := true; connected; {
		f, err := l.receive(portsEvery + replyTimeout)
		numbers := []uint16{}
		for pair := range slices.Chunk(f.payload[:len(f.payload)&^1], 2) {
			numbers = append(numbers, binary.BigEndian.Uint16(pair))
		}
		r.mu.Lock()
		before := r.held[address]
		if r.held[address], connected = numbers, err == nil; !connected {
			delete(r.held, address)
		}
		r.mu.Unlock()
		if !slices.Equal(before, numbers) {
			r.changed.Ring()
		}
	}
}

// connect opens a link to a replica and sends a frame. It returns nil if that fails.
func (r *replicas) connect(ctx context.Context, address string, f frame) *link {
	l, err := r.dial(ctx, r.config.Load().Self, func(ctx context.Context) (net.Conn, error) { return dialGateway(ctx, address) })
	if err == nil {
		if err = l.send(f); err == nil {
			return l
		}
		reset(l.raw)
	}
	r.Log.Debug("cannot reach another replica of the hub", "address", address, "err", err)
	return nil
}

// offer is [parked.offer] through another replica.
func (r *replicas) offer(ctx context.Context, address string, f frame) net.Conn {
	l := r.connect(ctx, address, f)
	if l == nil {
		return nil
	}
	stop := context.AfterFunc(ctx, func() { reset(l.raw) })
	if reply, err := l.receive(giveUp); stop() && err == nil && reply.kind == done {
		return l.raw
	}
	reset(l.raw)
	return nil
}

// holder returns a replica that has connections for a port and is not excepted, or "".
func (r *replicas) holder(port uint16, except []string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for address, numbers := range r.held {
		if slices.Contains(numbers, port) && !slices.Contains(except, address) {
			return address
		}
	}
	return ""
}

// any reports whether another replica is connected.
func (r *replicas) any() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.held) > 0
}
