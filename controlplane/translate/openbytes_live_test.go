package translate_test

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
	"isthmus.dev/isthmus/xds/accesslog"
)

// countLong counts an entry about a long connection, as an agent does.
func (c *counts) countLong(self traffic.Party, log string, raw *dataaccesslogv3.TCPAccessLogEntry) {
	e, err := accesslog.TCP(self, log, raw)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || raw.CommonProperties.StreamId == "" {
		c.bad = append(c.bad, fmt.Sprint(raw, err))
		return
	}
	moved := c.long.Add(time.Now(), metrics.ConnectionReport{
		ID: raw.CommonProperties.StreamId, Series: e.Series, Start: e.Start, Sent: e.Sent, Received: e.Received, Closed: accesslog.Closed(raw),
	})
	if c.all[moved.Series] == nil {
		c.all[moved.Series] = &traffic.Counts{}
	}
	c.all[moved.Series].Add(moved.Counts)
}

// reportOften shortens the interval at which a proxy reports open connections.
func reportOften(listeners []object) {
	for i, listener := range listeners {
		listeners[i] = rewrite(listener, func(key string, v any) (string, any) {
			if key == "accessLogFlushInterval" {
				v = "0.1s"
			}
			return key, v
		}).(object)
	}
}

func TestBytesOfOpenConnectionsCountedOnce(t *testing.T) {
	parallel(t)
	l, port := newLab(t), freePort(t)
	l.counts = &counts{all: map[traffic.Series]*traffic.Counts{}, long: &metrics.Connections{}}
	west, east := l.cluster("west", l.podIP(1)), l.cluster("east")
	east.Remote["west"] = exported(west)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	east.Config.Rules = compiled(t, shopObject("Gateway", "g", fmt.Sprintf("{servers: [{port: {number: %d, name: tcp, protocol: TCP}, hosts: ['*']}]}", port))+
		shopObject("VirtualService", "tcp", "{hosts: ['*'], gateways: [g], tcp: [{route: [{destination: {host: reviews.shop.svc.clusterset.local, port: {number: 7000}}}]}]}"))
	l.server(west, 0)
	l.gateway(west)
	client := l.client(east)[translate.RouteName(reviews.ClusterSetHost(), 7000)]
	l.door(east, nil)
	for name := range l.proxies {
		l.wake(name, traffic.LongKey, 1)
		l.wake(name, traffic.ShortKey, 0)
	}
	const greeting = uint64(len("hello from west-0\n"))
	var conns []net.Conn
	echo := func(c net.Conn, more uint64) {
		_, _ = io.WriteString(c, strings.Repeat("x", 1000))
		if _, err := io.CopyN(io.Discard, c, int64(1000+more)); err != nil {
			t.Fatal(err)
		}
	}
	for _, address := range []string{client, loopback(port)} {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		echo(c, greeting)
		conns = append(conns, c)
	}
	// Whole series are compared: bytes must have the labels of the connection that Envoy's statistics count.
	expect := func(why string, bytes, closed uint64) {
		t.Helper()
		both := traffic.Counts{Opened: 2, Closed: 2 * closed, Received: 2 * bytes, Sent: 2 * (bytes + greeting)}
		one := traffic.Counts{Opened: 1, Closed: closed, Received: bytes, Sent: bytes + greeting}
		want := []string{fmt.Sprint("destination", one), fmt.Sprint("destination", one), "gateway", fmt.Sprint("source", both)}
		until(t, why, want, func() []string {
			var got []string
			for key, n := range l.counts.sums(func(s *traffic.Series) string { return fmt.Sprintf("%s %+v", s.Reporter, *s) }) {
				if reporter, _, _ := strings.Cut(key, " "); reporter == traffic.Passing.String() && n.Closed == both.Closed && n.Received > both.Received && n.Sent > both.Sent {
					got = append(got, "gateway") // it also counts the TLS records
				} else {
					got = append(got, fmt.Sprint(reporter, n))
				}
			}
			slices.Sort(got)
			return got
		})
	}
	expect("while the connections are open", 1000, 0)
	for _, c := range conns {
		echo(c, 0)
		c.Close()
	}
	expect("after they have closed", 2000, 1)
}
