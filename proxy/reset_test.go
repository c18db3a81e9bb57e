//go:build integration

package proxy

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/proxy/tcpconn/reset"
)

func TestEnvoyResetsOnlyTheListedSocket(t *testing.T) {
	t.Parallel()
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	cp, l := newControlPlane(t, dir), proxytest.Must(net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1).To4()}))(t)
	defer func() { _ = l.Close() }()
	s := scene{plain: filepath.Join(dir, "plain"), secure: filepath.Join(dir, "secure"), anchors: cp.AnchorPEM, appPort: 1}
	cp.set(remoteService(t, s, []*fakeGateway{{address: l.Addr().(*net.TCPAddr).AddrPort()}}, false))
	envoy := start(t, dir, filepath.Join(dir, "state", "caller"), cp.token(time.Minute), nil).agent.sockets.reset
	go func() {
		for post(t.Context(), s.plain) != nil && t.Context().Err() == nil {
			<-time.After(50 * time.Millisecond)
		}
	}()
	_ = l.SetDeadline(time.Now().Add(time.Minute))
	conn := proxytest.Must(l.Accept())(t)
	defer func() { _ = conn.Close() }()

	cookies, lister := map[[2]string]uint64{}, tcpconn.NewLister(1<<unix.BPF_TCP_ESTABLISHED, 0)
	defer lister.Close()
	note := func(c tcpconn.Connection) { cookies[[2]string{c.Local.String(), c.Remote.String()}] = c.Cookie }
	if err := lister.List(false, note); err != nil {
		t.Fatal(err)
	}
	near, far := conn.LocalAddr().String(), conn.RemoteAddr().String()
	at := netip.MustParseAddrPort
	for _, c := range []struct {
		why    string
		target reset.Target
		want   int
	}{
		{"another process has the socket", reset.Target{Cookie: cookies[[2]string{near, far}]}, 0},
		{"another process has the socket at these ends", reset.Target{Local: at(near), Remote: at(far)}, 0},
		{"another peer", reset.Target{Local: at(far), Remote: netip.AddrPortFrom(at(near).Addr().Next(), at(near).Port())}, 0},
		{"its keepalive tolerates 130 s", reset.Target{Cookie: cookies[[2]string{far, near}], Silence: 129 * time.Second}, 0},
		{"its keepalive would give up", reset.Target{Cookie: cookies[[2]string{far, near}], Silence: 130 * time.Second}, 1},
	} {
		if got, err := envoy.Reset(t.Context(), []reset.Target{c.target}); got != c.want || err != nil {
			t.Fatalf("%s: %d resets (%v), want %d", c.why, got, err, c.want)
		}
	}
	err := conn.SetDeadline(time.Now().Add(time.Minute))
	for err == nil {
		_, err = conn.Read(make([]byte, 4096))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the peer reads %v, want a reset", err)
	}
	if mode := proxytest.Must(os.Stat(string(envoy)))(t).Mode().Perm(); mode != 0o600 {
		t.Errorf("the socket has the mode %v, want only its owner's access", mode)
	}
}
