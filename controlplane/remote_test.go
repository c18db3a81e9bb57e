//go:build integration

package controlplane

import (
	"bufio"
	"context"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/remoteadmin"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/ca"
)

func got[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// administered is a control plane with --admin-listen.
type administered struct {
	config Config
	local  *grpc.ClientConn
	ahead  atomic.Int64 // of its clock, in nanoseconds
	stop   func()
}

func administer(t *testing.T) *administered {
	run := got(os.MkdirTemp("", "isthmus"))(t)
	t.Cleanup(func() { os.RemoveAll(run) })
	a := &administered{config: Config{Dir: t.TempDir(), Run: run, Listen: testport.Reserve(t).String(), AdminListen: testport.Reserve(t).String(), Log: slog.New(slog.DiscardHandler)}}
	a.config.Now = func() time.Time { return time.Now().Add(time.Duration(a.ahead.Load())) }
	a.start(t)
	return a
}

func (a *administered) start(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	ready, ended, config := make(chan struct{}), make(chan struct{}), a.config
	config.Ready = func() { close(ready) }
	go func() {
		defer close(ended)
		if err := Run(ctx, config); err != nil {
			t.Errorf("the control plane ended: %v", err)
		}
	}()
	a.stop = func() { cancel(); <-ended }
	t.Cleanup(a.stop)
	select {
	case <-ready:
	case <-ended:
		t.FailNow()
	}
	a.local = got(connect(t, &command.Globals{Admin: config.socket(adminSocket)}))(t)
}

func connect(t *testing.T, g *command.Globals) (*grpc.ClientConn, error) {
	conn, err := g.Connect(t.Context())
	if err == nil {
		t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func keyPair(t *testing.T) (public []byte, private string) {
	key := got(ca.NewKey())(t)
	der := got(x509.MarshalPKCS8PrivateKey(key))(t)
	return got(x509.MarshalPKIXPublicKey(key.Public()))(t), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func (a *administered) credential(t *testing.T, r *adminpb.CreateAdminCredentialRequest) remoteadmin.File {
	f := remoteadmin.File{Name: r.Name, Address: a.config.AdminListen}
	r.PublicKey, f.Key = keyPair(t)
	made := got(adminrpc.NewAdminCredentialsClient(a.local).CreateAdminCredential(t.Context(), r))(t)
	f.CA, f.Certificate = string(made.GetCa()), string(made.GetCertificate())
	return f
}

func selecting(t *testing.T, f remoteadmin.File) *command.Globals {
	path := filepath.Join(t.TempDir(), "credential.json")
	if err := os.WriteFile(path, got(f.Encode())(t), 0o600); err != nil {
		t.Fatal(err)
	}
	return &command.Globals{Credential: path}
}

func failsWith(t *testing.T, what string, err error, number int, code string) {
	t.Helper()
	if n, c, _ := exit.Of(err); n != number || c != code || hint.Of(err) == "" {
		t.Errorf("%s: got exit %d, code %q, error %v, hint %q; want exit %d, code %s and a hint", what, n, c, err, hint.Of(err), number, code)
	}
}

func TestRemoteAdminFoundsAFederationUnderItsName(t *testing.T) {
	t.Parallel()
	a, ctx := administer(t), t.Context()
	g := selecting(t, a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "alice"}))
	conn := got(connect(t, g))(t)
	federation := adminrpc.NewFederationClient(conn)
	got(federation.Init(ctx, &adminpb.InitRequest{Cluster: "east", Federation: "mesh.test", Gateways: []string{"127.0.0.1:15443"}}))(t)
	got(federation.CreateToken(ctx, &adminpb.CreateTokenRequest{Cluster: "west"}))(t)
	got(adminrpc.Whole(adminrpc.NewBackupsClient(conn).BackupCluster(ctx, &adminpb.BackupClusterRequest{})))(t)
	items := got(adminrpc.NewTrustClient(conn).Audit(ctx, &adminpb.AuditRequest{}))(t).GetItems()
	for _, action := range []string{"token_created", "backed_up"} {
		if !slices.ContainsFunc(items, func(i *adminpb.AuditItem) bool {
			return i.GetAction() == action && i.GetDetail()["user"] == "credential:alice" && i.GetDetail()["userVerified"] == "true"
		}) {
			t.Errorf("no entry %s by alice in %v", action, items)
		}
	}
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return g.DialMetrics(ctx, "") }}}
	response := got(client.Get("http://metrics/api/v1/query?query=1"))(t)
	defer response.Body.Close()
	if body := got(io.ReadAll(response.Body))(t); !strings.Contains(string(body), `"success"`) {
		t.Errorf("metrics query: %s %s", response.Status, body)
	}
}

func TestReadOnlyCredentialChangesNothing(t *testing.T) {
	t.Parallel()
	a, ctx := administer(t), t.Context()
	conn := got(connect(t, selecting(t, a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "wall", ReadOnly: true}))))(t)
	objects, mesh := adminrpc.NewConfigClient(conn), adminrpc.NewMeshClient(conn)
	got(mesh.ListServices(ctx, &adminpb.ListServicesRequest{}))(t)
	got(objects.Apply(ctx, &adminpb.ApplyRequest{DryRun: true}))(t)
	got(adminrpc.Whole(mesh.Edges(ctx, &adminpb.EdgesRequest{})))(t)
	only := func(_ any, err error) error { return err }
	for what, err := range map[string]error{
		"apply":           only(objects.Apply(ctx, &adminpb.ApplyRequest{})),
		"delete":          only(objects.Delete(ctx, &adminpb.DeleteRequest{})),
		"export":          only(mesh.ExportService(ctx, &adminpb.ExportServiceRequest{})),
		"init":            only(adminrpc.NewFederationClient(conn).Init(ctx, &adminpb.InitRequest{})),
		"credential":      only(adminrpc.NewAdminCredentialsClient(conn).CreateAdminCredential(ctx, &adminpb.CreateAdminCredentialRequest{})),
		"backup":          only(adminrpc.Whole(adminrpc.NewBackupsClient(conn).BackupCluster(ctx, &adminpb.BackupClusterRequest{}))),
		"proxy log level": only(adminrpc.Whole(mesh.InspectProxy(ctx, &adminpb.InspectProxyRequest{Subject: "loggers", Levels: map[string]string{"": "debug"}}))),
	} {
		failsWith(t, what, err, exit.NotAllowed, "not_allowed")
	}
}

func TestRevocationClosesConnections(t *testing.T) {
	t.Parallel()
	a, ctx := administer(t), t.Context()
	g := selecting(t, a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "alice"}))
	other := got(connect(t, selecting(t, a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "bob"}))))(t)
	idle := got(got(remoteadmin.Load(g.Credential))(t).Dial(ctx, remoteadmin.ProtocolAdmin))(t)
	defer idle.Close()
	metrics := got(g.DialMetrics(ctx, ""))(t)
	defer metrics.Close()
	// She revokes her own credential, and still gets the response.
	own := adminrpc.NewAdminCredentialsClient(got(connect(t, g))(t))
	if n := got(own.RevokeAdminCredential(ctx, &adminpb.RevokeAdminCredentialRequest{Name: "alice"}))(t).GetRevoked(); n != 1 {
		t.Errorf("revoked %d credentials", n)
	}
	if _, err := own.ListAdminCredentials(ctx, &adminpb.ListAdminCredentialsRequest{}); err == nil {
		t.Error("the revoking connection still works")
	}
	_, _ = io.WriteString(metrics, "GET /metrics HTTP/1.1\r\nHost: m\r\n\r\n") // may fail already
	if _, err := http.ReadResponse(bufio.NewReader(metrics), nil); err == nil {
		t.Error("the metrics connection still works")
	}
	_ = idle.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.Copy(io.Discard, idle); os.IsTimeout(err) {
		t.Error("the admin connection is still open")
	}
	_, err := connect(t, g)
	failsWith(t, "a new connection", err, exit.NotAllowed, "credential_revoked")
	if left := got(adminrpc.NewAdminCredentialsClient(other).ListAdminCredentials(ctx, &adminpb.ListAdminCredentialsRequest{}))(t).GetCredentials(); len(left) != 1 {
		t.Errorf("credentials %v, want only bob's", left)
	}
}

func TestUnusableCredentialsAreExplained(t *testing.T) {
	t.Parallel()
	a, other := administer(t), administer(t)
	good := a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "alice", TtlSeconds: 60})
	try := func(what string, f remoteadmin.File, number int, code string) {
		t.Helper()
		_, err := connect(t, selecting(t, f))
		failsWith(t, what, err, number, code)
	}
	foreign, silent, keyless := good, good, good
	foreign.Address, silent.Address, keyless.Key = other.config.AdminListen, testport.Reserve(t).String(), ""
	try("another cluster", foreign, exit.NotAllowed, "credential_foreign")
	try("nothing listening", silent, exit.Unreachable, "unreachable")
	try("no key", keyless, exit.Failed, "credential_damaged")

	public, private := keyPair(t)
	observer := got(adminrpc.NewObserversClient(a.local).IssueCredential(t.Context(), &adminpb.IssueCredentialRequest{Name: "grafana", PublicKey: public}))(t)
	try("an observer's files", remoteadmin.File{Address: good.Address, CA: string(observer.GetAuthority()), Certificate: string(observer.GetCertificate()), Key: private}, exit.NotAllowed, "credential_foreign")

	exposed := selecting(t, good)
	if err := os.Chmod(exposed.Credential, 0o644); err != nil {
		t.Fatal(err)
	}
	_, err := connect(t, exposed)
	failsWith(t, "mode 0644", err, exit.Failed, "credential_exposed")

	a.ahead.Store(int64(2 * time.Minute))
	try("expired", good, exit.NotAllowed, "credential_expired")
	for _, skew := range []time.Duration{time.Hour, -time.Hour} {
		a.ahead.Store(int64(skew))
		try("a clock off by "+skew.String(), good, exit.Failed, "clock_skew")
	}

	second := Config{Dir: t.TempDir(), Run: filepath.Join(a.config.Run, "2"), AdminListen: good.Address, Log: a.config.Log, Ready: func() { t.Error("ready without its port") }}
	if err := Run(t.Context(), second); err == nil || !strings.Contains(err.Error(), "--admin-listen") || hint.Of(err) == "" {
		t.Errorf("a port in use: %v", err)
	}
}

func TestRestoreRevokesTokensAndUnkeptCredentials(t *testing.T) {
	t.Parallel()
	a := administer(t)
	g := selecting(t, a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "alice"}))
	got(adminrpc.NewFederationClient(a.local).Init(t.Context(), &adminpb.InitRequest{Cluster: "east", Federation: "mesh.test", Gateways: []string{"127.0.0.1:15443"}}))(t)
	got(adminrpc.NewMeshClient(a.local).ListServices(t.Context(), &adminpb.ListServicesRequest{}))(t) // waits until the state is loaded
	got(adminrpc.NewMachinesClient(a.local).CreateMachineToken(t.Context(), &adminpb.CreateMachineTokenRequest{
		Grant: &adminpb.MachineGrant{Role: "sidecar", Namespace: "shop", ServiceAccount: "web"}, TtlSeconds: 900, ControlPlane: a.config.Listen,
	}))(t)
	plain := got(adminrpc.Whole(adminrpc.NewBackupsClient(a.local).BackupCluster(t.Context(), &adminpb.BackupClusterRequest{})))(t).GetData()
	archive := got(backup.Open("f", strings.NewReader(string(got(backup.Encrypt(plain, "p", 1))(t))), "p"))(t)
	failsWith(t, "a restore under a running control plane", archive.Restore(a.config.Dir, false, time.Now()), exit.Failed, "running")
	for keep, want := range map[bool]string{true: "", false: "credential_revoked"} {
		a.stop()
		a.config.Dir = t.TempDir()
		if err := archive.Restore(a.config.Dir, keep, time.Now()); err != nil {
			t.Fatal(err)
		}
		a.start(t)
		if _, err := connect(t, g); hint.CodeOf(err) != want {
			t.Errorf("keep %v: got %v, want code %q", keep, err, want)
		}
		tokens := got(adminrpc.NewMachinesClient(a.local).ListMachineTokens(t.Context(), &adminpb.ListMachineTokensRequest{}))(t).GetTokens()
		if len(tokens) != 1 || tokens[0].GetState() != "revoked" {
			t.Errorf("enrollment tokens %v, want one that is revoked", tokens)
		}
	}
}
