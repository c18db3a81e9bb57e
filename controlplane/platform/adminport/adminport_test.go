package adminport

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/rpc/remoteadmin"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/observer"
	"isthmus.dev/isthmus/trust/store"
)

// The CLI would stop at the server's certificate, so this client does not check it.
func TestObserverCertificateDoesNotReachTheAdminAPI(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	free := testport.Reserve(t)
	dir, listening, ended := t.TempDir(), make(chan error, 2), make(chan struct{})
	port := New(Config{Dir: dir, Listen: free.String(), Listening: func() { listening <- nil }, Log: slog.New(slog.DiscardHandler)})
	unreached := func(ctx context.Context, l net.Listener) error {
		context.AfterFunc(ctx, func() { l.Close() })
		if _, err := l.Accept(); err == nil {
			t.Error("a server got the connection")
		}
		return nil
	}
	go func() { listening <- port.Run(t.Context(), unreached, unreached); close(ended) }()
	t.Cleanup(func() { <-ended })
	check(<-listening)

	observers, err := store.Open(filepath.Join(dir, "observers"))
	check(err)
	book, err := observer.Open(observers, time.Now)
	check(err)
	key, err := ca.NewKey()
	check(err)
	leaf, err := book.Issue("grafana", key.Public(), time.Hour)
	check(err)
	conn, err := tls.Dial("tcp", port.Address(), &tls.Config{
		InsecureSkipVerify: true, NextProtos: []string{remoteadmin.ProtocolAdmin}, Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw}, PrivateKey: key}},
	})
	check(err)
	defer conn.Close()
	var greeting remoteadmin.Greeting
	check(json.NewDecoder(conn).Decode(&greeting))
	if greeting.Code != "credential_foreign" {
		t.Errorf("greeting %+v, want credential_foreign", greeting)
	}
}
