package testbed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/netns"
)

// The slow link. The loss applies to each direction.
const (
	slowRoundTrip = 600 * time.Millisecond
	slowLoss      = 0.01
)

// slowLink delays and drops the packets between a cluster and all others. It relays frames between two tap devices,
// so it works on kernels without netem. Before the fault ends, it checks the round trip from the cluster named peer.
func (b *Bed) slowLink(cluster, peer string) Fault {
	return b.delayedLink(cluster, peer, slowRoundTrip, slowLoss, 0)
}

// NarrowLink gives a cluster's link a round trip, and limits each direction to so many bits per second. It needs root and
// /dev/net/tun. Each cluster can have such a link of its own.
func (b *Bed) NarrowLink(cluster, peer string, roundTrip time.Duration, bits uint32) Fault {
	return b.delayedLink(cluster, peer, roundTrip, 0, bits)
}

// delayedLink does not limit the rate if bits is 0.
func (b *Bed) delayedLink(cluster, peer string, delay time.Duration, loss float64, bits uint32) Fault {
	// slowBridge joins the cluster's port and one end of the relay. The other end is on the demo's link bridge.
	slowBridge, nearTap, farTap := "slow-"+cluster, "near-"+cluster, "far-"+cluster
	return func(tb testing.TB) func() {
		tb.Helper()
		from, to := b.Node(tb, peer), b.Node(tb, cluster)
		// The supervisor starts every component, and holds the link in its own namespace.
		link := networkOf(tb, parent(b.pid(tb, cluster+"/controlplane")))
		bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: slowBridge, Flags: net.FlagUp}}
		var near, far *os.File
		link.Do(tb, func() (err error) {
			if err = netlink.LinkAdd(bridge); err != nil {
				return fmt.Errorf("add bridge %s: %w", slowBridge, err)
			}
			if near, err = openTap(nearTap, slowBridge); err != nil {
				return err
			}
			if far, err = openTap(farTap, netns.LinkBridge); err != nil || bits == 0 {
				return err
			}
			burst := max(bits/800, 4<<10) // 10 ms, and at least two frames
			_, nearErr := limitRate(nearTap, bits, burst)
			_, farErr := limitRate(farTap, bits, burst)
			return errors.Join(nearErr, farErr)
		})
		r := relay{roundTrip: delay, loss: loss}
		r.start(near, far)
		r.start(far, near)
		link.Do(tb, func() error { return attach(netns.Port(cluster), slowBridge) })
		return func() {
			defer link.Do(tb, func() error {
				// The relay ends first: a late frame would teach the link bridge the wrong port.
				err := errors.Join(near.Close(), far.Close(), attach(netns.Port(cluster), netns.LinkBridge), netlink.LinkDel(bridge))
				r.workers.Wait()
				return err
			})
			measured := roundTrip(tb, from, to)
			if measured < delay {
				tb.Errorf("the link to %s is not slow: a round trip took %v", cluster, measured)
			}
			tb.Logf("link to %s: round trip %v, %d of %d frames dropped", cluster, measured.Round(time.Millisecond), r.dropped.Load(), r.frames.Load())
		}
	}
}

// openTap adds a tap device to a bridge. The device exists until the file is closed.
func openTap(name, bridge string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err == nil {
		err = attach(name, bridge)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("add tap device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// limitRate limits what an interface sends, in bits per second. It queues 100 ms of that, and passes burst bytes at once.
func limitRate(name string, bits, burst uint32) (*netlink.Tbf, error) {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return nil, fmt.Errorf("find %s: %w", name, err)
	}
	rate := uint64(bits / 8)
	limit := &netlink.Tbf{
		QdiscAttrs: netlink.QdiscAttrs{LinkIndex: link.Attrs().Index, Handle: netlink.MakeHandle(1, 0), Parent: netlink.HANDLE_ROOT},
		Rate:       rate, Limit: bits/80 + burst, Buffer: netlink.Xmittime(rate, burst),
	}
	return limit, netlink.QdiscAdd(limit)
}

// attach makes an interface a port of a bridge and sets it up.
func attach(name, bridge string) error {
	port, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find %s: %w", name, err)
	}
	master, err := netlink.LinkByName(bridge)
	if err != nil {
		return fmt.Errorf("find %s: %w", bridge, err)
	}
	return errors.Join(netlink.LinkSetUp(port), netlink.LinkSetMaster(port, master))
}

// relay copies frames between tap devices.
type relay struct {
	roundTrip       time.Duration
	loss            float64
	workers         sync.WaitGroup
	frames, dropped atomic.Int64
}

// start copies frames in one direction, in order, until from is closed.
func (r *relay) start(from, to *os.File) {
	type frame struct {
		due  time.Time
		data []byte
	}
	queue := make(chan frame, 1<<16)
	r.workers.Go(func() {
		defer close(queue)
		for buf := make([]byte, 1<<16); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			r.frames.Add(1)
			if rand.Float64() < r.loss {
				r.dropped.Add(1)
				continue
			}
			queue <- frame{time.Now().Add(r.roundTrip / 2), slices.Clone(buf[:n])}
		}
	})
	r.workers.Go(func() {
		for f := range queue {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // fails once the device is closed
		}
	})
}

// roundTrip returns the shorter of two TCP handshakes, because one may lose a packet.
func roundTrip(tb testing.TB, from, to Network) time.Duration {
	tb.Helper()
	var l net.Listener
	to.Do(tb, func() (err error) {
		l, err = net.Listen("tcp4", netip.AddrPortFrom(to.Addr, 0).String())
		return err
	})
	defer l.Close()
	shortest := waitLimit
	for range 2 {
		from.Do(tb, func() error {
			start := time.Now()
			conn, err := net.DialTimeout("tcp4", l.Addr().String(), waitLimit)
			if err != nil {
				return err
			}
			shortest = min(shortest, time.Since(start))
			return conn.Close()
		})
	}
	return shortest
}
