package relay

import (
	"bytes"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/internal/proxytest"
)

func socketPair(t *testing.T) (pair [2]*net.UnixConn) {
	for i, fd := range proxytest.Must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0))(t) {
		file := os.NewFile(uintptr(fd), "socket")
		pair[i] = proxytest.Must(net.FileConn(file))(t).(*net.UnixConn)
		_ = file.Close()
		t.Cleanup(func() { _ = pair[i].Close() })
	}
	return pair
}

// joined returns the outer ends of a relay, and a function that waits for its end.
func joined(t *testing.T) (client, server *net.UnixConn, wait func()) {
	front, back, done := socketPair(t), socketPair(t), make(chan struct{})
	go func() {
		defer close(done)
		Join(front[1], back[0], nil)
	}()
	_ = front[0].SetDeadline(time.Now().Add(time.Minute))
	return front[0], back[1], func() {
		select {
		case <-done:
		case <-time.After(time.Minute):
			t.Error("the relay has not ended")
		}
	}
}

func TestResponseReachesAClientThatWritesAfterTheServerClosed(t *testing.T) {
	client, server, wait := joined(t)
	response := bytes.Repeat([]byte("no"), 50_000)
	proxytest.Must(server.Write(response))(t)
	_ = server.Close()
	proxytest.Must(client.Write(make([]byte, 4<<20)))(t)
	if got, err := io.ReadAll(client); !bytes.Equal(got, response) {
		t.Errorf("got %d of %d bytes (%v)", len(got), len(response), err)
	}
	wait()
}

func TestRelayEndsWhenEitherSideIsGone(t *testing.T) {
	client, _, wait := joined(t)
	_ = client.Close()
	wait()
	_, server, wait := joined(t)
	_ = server.Close()
	wait()
}
