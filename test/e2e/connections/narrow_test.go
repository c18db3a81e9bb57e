//go:build long

package connections

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/behaviour"
	"isthmus.dev/isthmus/test/kit/testbed"
)

const (
	narrowRoundTrip = 80 * time.Millisecond
	// slowerThanTCP is how many times longer the median small request may take on an HTTP port than on a TCP port.
	slowerThanTCP = 3
	// leastRate is what the manual promises to be enough for a connection, in bits per second.
	leastRate = 100e3
)

// narrowRow is played in both directions. The server is in east. North and west each have a link of their own, so that a
// protocol from north runs beside its reference from west.
type narrowRow struct {
	bits        uint32 // per second
	count, size int
	protocol    behaviour.Protocol
}

var narrowRows = []narrowRow{
	{200e3, 1, 1e6, behaviour.HTTP},
	{200e3, 200, 3e3, behaviour.HTTP},
	{10e6, 1, 20e6, behaviour.HTTP},
	{10e6, 200, 200e3, behaviour.HTTP},
	{10e6, 24, 1e6, behaviour.HTTP},
	{10e6, 24, 1e6, behaviour.UndeclaredHTTP},
	{10e6, 24, 1e6, behaviour.GRPC},
	{10e6, 24, 1e6, behaviour.WebSocket},
	{100e6, 1, 100e6, behaviour.HTTP},
	{100e6, 400, 600e3, behaviour.HTTP},
}

// TestNarrowLinksCarryWhatTheyDoWithoutAMesh needs root.
func TestNarrowLinksCarryWhatTheyDoWithoutAMesh(t *testing.T) {
	m := newMesh(startDemo(t, len(clusters), nil))
	check(t, m.apply("east", exportedService(steady, steady)...))
	check(t, m.startServer("east", steady, steady))
	for _, name := range []string{"north/client", "west/client", "north", "east"} {
		check(t, m.start(name, "client"))
	}
	check(t, m.serve("east", linkAddress("east"), steady))
	bed, north, west := testbed.New(t, m.dir), m.resolvedRoute("north/client"), m.resolvedRoute("west/client")
	for _, row := range narrowRows {
		for _, direction := range []string{"up", "down"} {
			t.Run(fmt.Sprintf("%d kbit %d of %d kB %s %s", row.bits/1e3, row.count, row.size/1e3, row.protocol, direction), func(t *testing.T) {
				for _, cluster := range []string{"north", "west"} {
					defer bed.NarrowLink(cluster, "east", narrowRoundTrip, row.bits)(t)()
				}
				m.playNarrow(t, row, direction == "down", north, west)
			})
		}
	}
}

// resolvedRoute resolves the service's name once, because a burst of hundreds of DNS queries can overflow a UDP socket.
func (m *mesh) resolvedRoute(from string) behaviour.Route {
	const host = steady + globalDomain
	var address string
	check(m.t, eventually(waitLimit, func() error {
		conn, err := m.network(from).dial(m.t.Context(), host, ports[behaviour.HTTP])
		if err != nil {
			return err
		}
		address = conn.RemoteAddr().(*net.TCPAddr).IP.String()
		return conn.Close()
	}))
	return m.route(from, func(p behaviour.Protocol) (string, string, int) { return host, address, ports[p] })
}

func (m *mesh) playNarrow(t *testing.T, row narrowRow, download bool, north, west behaviour.Route) {
	load := behaviour.Load{
		Count: row.count, Size: row.size, Download: download, Waits: time.Duration(8*row.count*row.size/int(row.bits)) * time.Second,
	}
	play := func(ctx context.Context, protocol behaviour.Protocol, route behaviour.Route) behaviour.Loaded {
		reaching, cancel := context.WithTimeout(ctx, waitLimit)
		defer cancel()
		if err := behaviour.Reach(reaching, protocol, route[protocol]); err != nil {
			t.Errorf("%s: %v", protocol, err)
		}
		return load.Play(ctx, &m.servers, protocol, route[protocol])
	}
	var overTCP behaviour.Loaded
	var reference sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	reference.Go(func() { overTCP = play(ctx, behaviour.TCP, west) })
	got := play(t.Context(), row.protocol, north)
	// Below leastRate, separate connections starve for minutes without a mesh too. The TCP port then only gives a latency.
	starved := int(row.bits)/row.count < leastRate
	if starved {
		stop()
	}
	reference.Wait()
	t.Logf("%s: %v", row.protocol, got)
	t.Logf("%s: %v", behaviour.TCP, overTCP)

	if len(got.Failures) > 0 || len(overTCP.Failures) > 0 && !starved {
		control := play(t.Context(), row.protocol, m.serviceRoute("north", linkAddress("east")))
		t.Errorf("%s: %s\n%s: %s\nwithout a mesh: %v %s", row.protocol, got.Failures, behaviour.TCP, overTCP.Failures, control, control.Failures)
	}
	if got.Median() > slowerThanTCP*overTCP.Median() {
		t.Errorf("the median small request took over %d times as long as on a TCP port", slowerThanTCP)
	}
}
