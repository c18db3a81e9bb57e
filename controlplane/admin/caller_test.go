package admin

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
)

// evictions records who requested them.
type evictions struct {
	Federation
	by chan audit.User
}

func (e evictions) EvictCluster(ctx context.Context, _ *adminpb.EvictClusterRequest) (*adminpb.EvictClusterResponse, error) {
	e.by <- audit.UserFrom(ctx)
	return &adminpb.EvictClusterResponse{}, nil
}

func (evictions) Status(context.Context, *adminpb.StatusRequest) (*adminpb.StatusResponse, error) {
	return &adminpb.StatusResponse{}, nil
}

func TestPrivilegedCallers(t *testing.T) {
	review := func(_ context.Context, token string) (string, error) {
		if token != "valid" {
			return "", errors.New("invalid token")
		}
		return "JTI=1", nil
	}
	owner := audit.User{Name: netlisten.UserName(uint32(os.Getuid())), Verified: true}
	for _, tt := range []struct {
		reason, network string
		required        bool
		id              *adminrpc.Identity // nil: a client of an earlier release
		want            audit.User         // zero: denied
	}{
		{"the socket's owner", "unix", true, nil, owner},
		{"the kernel outranks a claim", "unix", false, &adminrpc.Identity{User: "alice"}, owner},
		{"an earlier client", "tcp", false, nil, audit.User{Name: "unknown"}},
		{"a name is only a claim", "tcp", false, &adminrpc.Identity{User: "älice"}, audit.User{Name: "kubernetes:älice"}},
		{"an invalid token is not recorded", "tcp", false, &adminrpc.Identity{User: "alice", Token: "forged"},
			audit.User{Name: "kubernetes:alice"}},
		{"required: a valid token", "tcp", true, &adminrpc.Identity{User: "alice", Token: "valid"},
			audit.User{Name: "kubernetes:alice", Credential: "JTI=1"}},
		{"required: an invalid token", "tcp", true, &adminrpc.Identity{User: "alice", Token: "forged"}, audit.User{}},
		{"required: no token", "tcp", true, &adminrpc.Identity{User: "alice"}, audit.User{}},
		{"required: an earlier client", "tcp", true, nil, audit.User{}},
	} {
		t.Run(tt.reason, func(t *testing.T) {
			address := map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(shortDir(t), "s")}[tt.network]
			l, err := net.Listen(tt.network, address)
			if err != nil {
				t.Fatal(err)
			}
			f, served := evictions{by: make(chan audit.User, 1)}, make(chan error)
			go func() {
				served <- New(Config{Federation: f, Access: platform.Access{Review: review, Required: tt.required}}).Serve(t.Context(), l)
			}()
			t.Cleanup(func() { <-served })
			options := append(rpcerror.ClientOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return net.Dial(tt.network, l.Addr().String()) }))
			if tt.id != nil {
				options = append(options, adminrpc.Identifying(func(context.Context) adminrpc.Identity { return *tt.id }))
			}
			conn, err := grpc.NewClient("passthrough:///admin", options...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			client := adminrpc.NewFederationClient(conn)
			if _, err := client.Status(t.Context(), &adminpb.StatusRequest{}); err != nil {
				t.Errorf("Status needs no permission: %v", err)
			}
			_, err = client.EvictCluster(t.Context(), &adminpb.EvictClusterRequest{})
			close(f.by)
			if got := <-f.by; got != tt.want || (hint.CodeOf(err) == "not_allowed") != (tt.want == audit.User{}) {
				t.Errorf("evicted by %+v, error %v; want %+v", got, err, tt.want)
			}
		})
	}
}
