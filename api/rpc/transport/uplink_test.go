package transport

import (
	"crypto/x509"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
)

// deadLink dials a socket on which nothing listens.
func deadLink(t *testing.T) (*Uplink, func() *UplinkConn) {
	target := "unix:" + filepath.Join(t.TempDir(), "none")
	l := &Uplink{Dial: func() (*grpc.ClientConn, error) {
		return grpc.NewClient(target, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}}
	return l, func() *UplinkConn {
		c, err := l.Acquire()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Client.Close() })
		return c
	}
}

func isReplaced(c *UplinkConn) bool {
	select {
	case <-c.Replaced():
		return true
	default:
		return false
	}
}

func TestLastUserClosesTheConnection(t *testing.T) {
	l, acquire := deadLink(t)
	c := acquire()
	if acquire() != c {
		t.Fatal("two users got two connections")
	}
	for _, want := range []connectivity.State{connectivity.Idle, connectivity.Shutdown} {
		c.Release()
		if got := c.Client.GetState(); got != want {
			t.Fatalf("the connection is %v, want %v", got, want)
		}
	}
	if acquire() == c || len(l.open) != 1 {
		t.Error("the link retains a closed connection")
	}
}

func TestUsersMoveOnlyToAConfirmedConnection(t *testing.T) {
	for why, spoil := range map[string]func(*Uplink, *UplinkConn){
		"retired": func(_ *Uplink, c *UplinkConn) { c.Retire() },
		"renewed": func(l *Uplink, _ *UplinkConn) {
			l.Leaf = func() *x509.Certificate { return &x509.Certificate{Raw: []byte("renewed")} }
		},
		"failed": func(_ *Uplink, c *UplinkConn) {
			c.Client.Connect()
			for s := c.Client.GetState(); s != connectivity.TransientFailure; s = c.Client.GetState() {
				c.Client.WaitForStateChange(t.Context(), s)
			}
		},
	} {
		l, acquire := deadLink(t)
		old := acquire()
		spoil(l, old)
		next := acquire()
		old.Confirm()
		if next == old || isReplaced(old) || isReplaced(next) {
			t.Fatalf("%s: want a second connection, and neither replaced", why)
		}
		next.Confirm()
		next.Confirm()
		old.Retire()
		if !isReplaced(old) || isReplaced(next) || acquire() != next {
			t.Errorf("%s: want all users to move to the second connection", why)
		}
	}
}

func TestResetClosesConnectionsInUse(t *testing.T) {
	l, acquire := deadLink(t)
	retired := acquire()
	retired.Retire()
	current := acquire()
	l.Reset()
	next := acquire()
	for _, c := range []*UplinkConn{retired, current} {
		if got := c.Client.GetState(); got != connectivity.Shutdown {
			t.Errorf("a connection is %v after the reset, want it closed", got)
		}
		c.Release()
	}
	if next.Client.GetState() == connectivity.Shutdown || acquire() != next {
		t.Error("users do not share a new connection after the reset")
	}
}
