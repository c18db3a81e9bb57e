//go:build integration

package redirect

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

func TestKernelRevokeResetsOnlyThatConnection(t *testing.T) {
	r := network(t)
	config, sidecars := Config{}, caller{mark: DefaultMark}
	if manyUsers() {
		config, sidecars = Config{User: 1337}, caller{user: 1337}
	}
	plan, err := New(config)
	if err == nil {
		err = Apply(plan)
	}
	if err != nil {
		t.Fatal(err)
	}
	keepalive := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 100}}
	inbound, err := keepalive.Listen(t.Context(), "tcp4", ":15006")
	if err != nil {
		t.Fatal(err)
	}
	defer inbound.Close()
	connect := func() (client, server net.Conn) {
		r.do(t, func() (err error) { client, err = dial("tcp4", podAddress+":8080", caller{}); return err })
		server, err := inbound.Accept()
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []net.Conn{client, server} {
			t.Cleanup(func() { c.Close() })
			_ = c.SetDeadline(time.Now().Add(patience))
		}
		return client, server
	}
	revokeAs := func(by caller, server net.Conn) error {
		conn, err := dial("udp4", server.RemoteAddr().String(), by)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return revoke(conn)
	}
	idleClient, idleServer := connect()
	keptClient, keptServer := connect()
	if err := revokeAs(sidecars, idleServer); err == nil {
		t.Error("revocation without its rules reports no error")
	}
	for range 2 { // an init container may run again
		if err := AllowRevoke(config); err != nil {
			t.Fatal(err)
		}
	}
	if err := revokeAs(caller{}, keptServer); err == nil {
		t.Error("the application can revoke a connection")
	}
	if err := revokeAs(sidecars, idleServer); err != nil {
		t.Fatal(err)
	}
	for end, c := range map[string]net.Conn{"client": idleClient, "server": idleServer} {
		if _, err := io.Copy(io.Discard, c); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the %s of the revoked connection: %v, want a reset", end, err)
		}
	}
	fmt.Fprint(keptClient, "still open")
	if got := firstLine(keptServer); got != "still open" {
		t.Errorf("another connection of the same client: %s", got)
	}
}
