package reach

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// serverName matches no filter chain, so a gateway closes the connection once it has read the ClientHello.
const serverName = "probe.invalid"

// patience, plus a round trip, is how long a gateway must keep a silent connection open.
const patience = 50 * time.Millisecond

// Dial opens a connection to a gateway. The nil Dial uses TCP.
type Dial func(ctx context.Context, gateway netip.AddrPort) (net.Conn, error)

func (d Dial) connect(ctx context.Context, gateway netip.AddrPort, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if d == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", gateway.String())
	}
	return d(ctx, gateway)
}

// probe is [Dial.Probe] over TCP.
func probe(ctx context.Context, gateways []netip.AddrPort, timeout time.Duration) (roundTrip time.Duration, up bool) {
	return Dial(nil).Probe(ctx, gateways, timeout)
}

// Probe tries all addresses at once, and returns the round trip to the first one at which a gateway responds.
func (d Dial) Probe(ctx context.Context, gateways []netip.AddrPort, timeout time.Duration) (roundTrip time.Duration, up bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		roundTrip time.Duration
		up        bool
	}
	results := make(chan result)
	for _, address := range gateways {
		go func() {
			var r result
			r.roundTrip, r.up = d.probeAddress(ctx, address, timeout)
			results <- r
		}()
	}
	for range gateways {
		if r := <-results; r.up && !up {
			roundTrip, up = r.roundTrip, true
			cancel()
		}
	}
	return roundTrip, up
}

// probeAddress reports whether a gateway runs at an address. That it accepts a connection proves nothing: so does the kernel
// of a frozen process, and a load balancer without backends. Only a gateway waits for a ClientHello and then closes.
func (d Dial) probeAddress(ctx context.Context, address netip.AddrPort, timeout time.Duration) (roundTrip time.Duration, up bool) {
	began := time.Now()
	conn, err := d.connect(ctx, address, timeout)
	if err != nil {
		return 0, false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if roundTrip = kernelRoundTrip(conn); roundTrip == 0 {
		roundTrip = time.Since(began)
	}
	if conn.SetDeadline(time.Now().Add(roundTrip+patience)) != nil {
		return 0, false
	}
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return 0, false
	}
	if conn.SetDeadline(time.Now().Add(timeout+roundTrip)) != nil {
		return 0, false
	}
	config := &tls.Config{ServerName: serverName, MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519}}
	err = tls.Client(conn, config).HandshakeContext(ctx)
	return roundTrip, errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}
