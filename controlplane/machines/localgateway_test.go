package machines

import (
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
)

func TestGatewaySocketAcceptsOnlyItsUser(t *testing.T) {
	for uid, want := range map[int]string{os.Geteuid(): "accepted", os.Geteuid() + 1: ""} {
		inner, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix"}) // the kernel chooses an abstract name
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			if conn, err := (userListener{Listener: inner, uid: uint32(uid), log: slog.New(slog.DiscardHandler)}).Accept(); err == nil {
				io.WriteString(conn, "accepted")
				conn.Close()
			}
		}()
		conn, err := net.Dial("unix", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(conn); string(got) != want {
			t.Errorf("user %d at the socket of user %d: got %q, %v; want %q", os.Geteuid(), uid, got, err, want)
		}
		conn.Close()
		inner.Close()
		<-done
	}
}
