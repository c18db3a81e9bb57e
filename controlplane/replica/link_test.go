package replica

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
)

func TestOnlyHoldersOfTheCurrentKeyConnect(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	leader := NewAnnouncement("leader", l.Addr().(*net.TCPAddr).AddrPort())
	var server LinkServer
	greeter, accepted := server.Listener("greeting"), atomic.Int32{}
	defer greeter.Close()
	go func() {
		for conn, err := greeter.Accept(); err == nil; conn, err = greeter.Accept() {
			accepted.Add(1)
			_, _ = conn.Write([]byte("hello"))
			conn.Close()
		}
	}()
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error)
	go func() { served <- server.Serve(ctx, l, leader, slog.New(slog.DiscardHandler)) }()
	greeted := func(conn net.Conn, err error) bool {
		if err != nil {
			return false
		}
		defer conn.Close()
		text, _ := io.ReadAll(conn)
		return string(text) == "hello"
	}

	encoded, _ := json.Marshal(leader)
	stored, err := ParseAnnouncement(encoded)
	if err != nil || !greeted(stored.Dial(ctx, "greeting")) {
		t.Errorf("a follower with the stored announcement is not served (%v)", err)
	}
	if greeted(stored.Dial(ctx, "other")) {
		t.Error("an unknown protocol is served")
	}
	other := NewAnnouncement("leader", leader.Address)
	if conn, err := other.Dial(ctx, "greeting"); err == nil {
		conn.Close()
		t.Error("a follower accepts a server with another key")
	}
	careless, err := other.config()
	if err != nil {
		t.Fatal(err)
	}
	careless.VerifyConnection, careless.NextProtos = nil, []string{"greeting"}
	if greeted(tls.Dial("tcp", leader.Address.String(), careless)) {
		t.Error("a client with another key is served")
	}
	careless.Certificates = nil
	if greeted(tls.Dial("tcp", leader.Address.String(), careless)) {
		t.Error("a client without a key is served")
	}
	stop()
	if err := <-served; err != nil || accepted.Load() != 1 {
		t.Errorf("Serve returned %v after %d connections, want one", err, accepted.Load())
	}
}
