//go:build linux && integration

package machine_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/test/kit/testport"
)

// cluster is a real control plane that has founded a federation.
type cluster struct {
	adminrpc.MachinesClient
	objects adminrpc.ConfigClient
	mesh    adminrpc.MeshClient
	config  controlplane.Config
	ahead   atomic.Int64 // of its clock, in nanoseconds
	stop    func()
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	run, err := os.MkdirTemp("", "run") // short enough for sockets
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(run) })
	c := &cluster{config: controlplane.Config{Dir: filepath.Join(t.TempDir(), "data"), Run: run, Listen: testport.Reserve(t).String(), Log: slog.New(slog.DiscardHandler)}}
	c.config.Now = func() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }
	c.start(t)
	t.Cleanup(func() { c.stop() })
	conn, err := grpc.NewClient("unix:"+filepath.Join(run, "admin.sock"),
		append(rpcerror.ClientOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))...)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	c.MachinesClient, c.objects = adminrpc.NewMachinesClient(conn), adminrpc.NewConfigClient(conn)
	c.mesh = adminrpc.NewMeshClient(conn)
	_, err = c.CreateMachineToken(t.Context(), &adminpb.CreateMachineTokenRequest{TtlSeconds: 60})
	wantCode(t, "a token before cluster init", err, "alone")
	_, err = adminrpc.NewFederationClient(conn).Init(t.Context(), &adminpb.InitRequest{Cluster: "east", Federation: "mesh.test", Gateways: []string{"127.0.0.1:15443"}})
	must(t, err)
	return c
}

func (c *cluster) start(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan struct{}), make(chan error, 1)
	config := c.config
	config.Ready = func() { close(ready) }
	go func() { done <- controlplane.Run(ctx, config) }()
	c.stop = sync.OnceFunc(func() { cancel(); <-done })
	select {
	case <-ready:
	case err := <-done:
		t.Fatalf("the control plane exited: %v", err)
	}
}

// token returns a token that is valid for a minute.
func (c *cluster) token(t *testing.T, grant *adminpb.MachineGrant) *adminpb.MachineToken {
	t.Helper()
	response, err := c.CreateMachineToken(t.Context(), &adminpb.CreateMachineTokenRequest{Grant: grant, TtlSeconds: 60})
	must(t, err)
	return response.GetToken()
}

// enrolled enrolls a new machine.
func (c *cluster) enrolled(t *testing.T, name string, grant *adminpb.MachineGrant) machine.Enrollment {
	t.Helper()
	e, err := enroll(t, t.TempDir(), name, c.token(t, grant))
	must(t, err)
	return e
}

func (c *cluster) apply(t *testing.T, yaml string) {
	t.Helper()
	_, err := c.objects.Apply(t.Context(), &adminpb.ApplyRequest{DefaultNamespace: "shop", Files: []*adminpb.File{{Name: "test.yaml", Yaml: []byte(yaml)}}})
	must(t, err)
}

// entry returns a WorkloadEntry of namespace shop as JSON, or "" if it does not exist.
func (c *cluster) entry(t *testing.T, name string) string {
	t.Helper()
	response, err := c.objects.Get(t.Context(), &adminpb.GetRequest{Kind: "WorkloadEntry", Namespace: "shop", Name: name})
	if hint.CodeOf(err) == "not_found" {
		return ""
	}
	must(t, err)
	return string(response.GetObjects()[0].GetJson())
}

func enroll(t *testing.T, dir, name string, token *adminpb.MachineToken) (machine.Enrollment, error) {
	return machine.Enroll(t.Context(), dir, machine.Request{Token: token, Name: name, Address: "192.0.2.7", UID: -1, GID: -1})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantCode(t *testing.T, what string, err error, code string) {
	t.Helper()
	if hint.CodeOf(err) != code || hint.Of(err) == "" {
		t.Errorf("%s: got error %v with code %q and hint %q, want code %s and a hint", what, err, hint.CodeOf(err), hint.Of(err), code)
	}
}
