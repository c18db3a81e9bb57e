package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/observer"
)

// credentialListener presents each client as the holder of one remote credential.
type credentialListener struct {
	net.Listener
	credential observer.Credential
}

func (l credentialListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return credentialConn{conn, l.credential}, err
}

type credentialConn struct {
	net.Conn
	credential observer.Credential
}

func (c credentialConn) Credential() (observer.Credential, error) { return c.credential, nil }
func (credentialConn) Revoking() func()                           { return func() {} }

func TestProfilesRequireTheAdminPermission(t *testing.T) {
	access := platform.Access{Required: true, Review: func(_ context.Context, token string) (string, error) {
		if token != "valid" {
			return "", errors.New("invalid token")
		}
		return "JTI=1", nil
	}}
	for _, tt := range []struct {
		client, token, profile string
		credential             *observer.Credential
		code                   string
	}{
		{client: "admin token", token: "valid", profile: "goroutine.txt"},
		{client: "port forwarding only", profile: "goroutine.txt", code: "not_allowed"},
		{client: "admin credential", credential: &observer.Credential{Name: "ops"}, profile: "goroutine.txt"},
		{client: "read-only credential", credential: &observer.Credential{ReadOnly: true}, profile: "goroutine.txt", code: "not_allowed"},
		{client: "unknown profile", token: "valid", profile: "cmdline", code: "invalid"},
		{client: "no duration", token: "valid", profile: "cpu", code: "invalid"},
	} {
		t.Run(tt.client, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			if tt.credential != nil {
				l = credentialListener{l, *tt.credential}
			}
			served := make(chan error)
			go func() { served <- New(Config{Access: access}).Serve(t.Context(), l) }()
			t.Cleanup(func() { <-served })
			conn, err := grpc.NewClient(l.Addr().String(), append(rpcerror.ClientOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()),
				adminrpc.Identifying(func(context.Context) adminrpc.Identity { return adminrpc.Identity{Token: tt.token} }))...)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			response, err := adminrpc.NewProfilerClient(conn).Profile(t.Context(), &adminrpc.ProfileRequest{Profile: tt.profile})
			if hint.CodeOf(err) != tt.code || (err == nil) != (tt.code == "") {
				t.Fatalf("got error %v with code %q, want code %q", err, hint.CodeOf(err), tt.code)
			}
			if err != nil {
				return
			}
			r, err := gzip.NewReader(bytes.NewReader(response.GetGzip()))
			if err != nil {
				t.Fatal(err)
			}
			if text, err := io.ReadAll(r); err != nil || !strings.Contains(string(text), "admin.(*Server).Serve") {
				t.Errorf("the profile lacks the server's goroutine (error %v):\n%s", err, text)
			}
		})
	}
}
