package workloadrpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc/credentials"
)

func TestAsk(t *testing.T) {
	own, err := placeholder()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name                      string
		answers, joined           bool
		wantUnknown, wantAccepted bool
	}{
		{name: "not joined", answers: true},
		{name: "joined", answers: true, joined: true, wantAccepted: true},
		{name: "an earlier release that has not joined", wantUnknown: true},
		{name: "an earlier release that has joined", joined: true, wantAccepted: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := &tls.Config{SessionTicketsDisabled: true, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
				if !c.joined {
					return nil, errors.New("no CA")
				}
				return &own.Certificates[0], nil
			}}
			if c.answers {
				config = AnswerUnjoined(config, func() bool { return c.joined })
			}
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			handshake := make(chan error, 1)
			go func() {
				conn, err := listener.Accept()
				if err == nil {
					defer conn.Close()
					_, _, err = credentials.NewTLS(config).ServerHandshake(conn)
				}
				handshake <- err
			}()
			joined, err := AskJoined(t.Context(), func(context.Context) (net.Conn, error) { return net.Dial("tcp", listener.Addr().String()) })
			if joined != c.joined || (err != nil) != c.wantUnknown {
				t.Errorf("Ask() = %v, %v; want joined %v, unknown %v", joined, err, c.joined, c.wantUnknown)
			}
			if err := <-handshake; (err == nil) != c.wantAccepted {
				t.Errorf("the server's handshake returned %v; want accepted %v", err, c.wantAccepted)
			}
		})
	}
}
