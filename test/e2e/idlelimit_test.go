//go:build long

package e2e

import (
	"cmp"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

const (
	// idleLimit is the shortest idle timeout that cloud load balancers have by default.
	idleLimit = 60 * time.Second
	// controlIdle is how long the control connections stay idle.
	controlIdle = idleLimit + 10*time.Second
)

// TestSessionsSurviveIdleLimit holds idle and busy sessions between two clusters for ISTHMUS_SOAK (default 2h).
// Both legs of the east-west gateway drop flows that are idle for 60 s. The test needs root or `unshare -Ur`.
func TestSessionsSurviveIdleLimit(t *testing.T) {
	t.Parallel()
	soak, err := time.ParseDuration(cmp.Or(os.Getenv("ISTHMUS_SOAK"), "2h"))
	if err != nil || soak < controlIdle {
		t.Fatalf("ISTHMUS_SOAK=%s: want a duration of at least %v", os.Getenv("ISTHMUS_SOAK"), controlIdle)
	}
	if deadline, ok := t.Deadline(); ok && time.Until(deadline) < soak+2*time.Minute {
		t.Fatalf("the test would time out: pass -timeout %v, or set ISTHMUS_SOAK", soak+10*time.Minute)
	}
	bed := testbed.New(t, up(t, "--clusters", "2", "--no-app").dir)
	east, west := bed.Node(t, "east"), bed.Node(t, "west")
	east.LimitIdle(t, idleLimit)
	west.LimitIdle(t, idleLimit)

	// A busy session can share a connection with an idle one and keep it alive, so each group has its own pods.
	groups := map[string][]loadgen.Session{
		"busy": loadgen.Busy(),
		"idle": {{Protocol: loadgen.TCP, Idle: true}, {Protocol: loadgen.GRPC, Idle: true}, {Protocol: loadgen.WebSocket, Idle: true}},
	}
	var runs []*testbed.Run
	for name, sessions := range groups {
		bed.Server(t, "west", name, name+"-server")
		client := bed.Client(t, "east", name+"-client")
		runs = append(runs, client.Start(t, loadgen.Config{Host: testbed.Host(name), Sessions: sessions}))
	}
	start := time.Now()
	checkIdleLimit(t, east, west)

	// Any cut fails the test, so there is no need to wait out the rest.
	cut := func() bool { return len(runs[0].Report().Cut())+len(runs[1].Report().Cut()) > 0 }
	for tick := time.Tick(time.Second); time.Since(start) < soak && !cut(); {
		<-tick
	}
	held, total, lost := time.Since(start).Round(time.Second), 0, 0
	for _, r := range runs {
		report := r.Stop(t)
		total, lost = total+len(report.Sessions), lost+len(report.Cut())
		for _, s := range report.Cut() {
			t.Errorf("the %v was cut after %v: %s", s.Session, s.Ended.Sub(start).Round(time.Second), s.Err)
		}
	}
	t.Logf("figure: %d of %d sessions cut in %v behind an idle limit of %v", lost, total, held, idleLimit)
}

// checkIdleLimit proves that the limit works on both legs of the gateway: an idle connection outside the mesh is cut,
// and the same connection with TCP keepalive is not.
func checkIdleLimit(t *testing.T, east, west testbed.Network) {
	t.Helper()
	type control struct {
		leg            string
		keepalive      bool
		client, server net.Conn
	}
	var controls []control
	for leg, ends := range map[string][2]testbed.Network{
		"pod to remote gateway": {east.PlainPod(t), west},
		"gateway to pod":        {west, west.PlainPod(t)},
	} {
		for keepalive, period := range map[bool]time.Duration{false: -1, true: idleLimit / 3} {
			client, server := connectPlain(t, ends[0], ends[1], period)
			if err := sendByte(client, server); err != nil {
				t.Fatalf("control, %s: a new connection does not work: %v", leg, err)
			}
			controls = append(controls, control{leg, keepalive, client, server})
		}
	}
	<-time.After(controlIdle)
	for _, c := range controls {
		err := sendByte(c.client, c.server)
		if survived := err == nil; survived != c.keepalive {
			t.Fatalf("control, %s, keepalive %t: survived = %t (%v), so the idle limit does not work", c.leg, c.keepalive, survived, err)
		}
		t.Logf("control, %s, keepalive %t: cut = %t", c.leg, c.keepalive, err != nil)
	}
}

// connectPlain returns both ends of a TCP connection. A negative keepalive period turns keepalive off.
func connectPlain(t *testing.T, from, to testbed.Network, keepalive time.Duration) (client, server net.Conn) {
	t.Helper()
	var l net.Listener
	to.Do(t, func() (err error) {
		l, err = (&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp4", netip.AddrPortFrom(to.Addr, 0).String())
		return err
	})
	defer l.Close()
	from.Do(t, func() (err error) {
		client, err = (&net.Dialer{Timeout: 30 * time.Second, KeepAlive: keepalive}).Dial("tcp4", l.Addr().String())
		return err
	})
	t.Cleanup(func() { _ = client.Close() })
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return client, server
}

func sendByte(from, to net.Conn) error {
	if _, err := from.Write([]byte{0}); err != nil {
		return err
	}
	if err := to.SetReadDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return err
	}
	_, err := io.ReadFull(to, make([]byte, 1))
	return err
}
