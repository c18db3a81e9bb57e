package gatewaysecrets

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/trust/credential"
)

// fixture is a complete state with a shared gateway and one of the namespace team.
type fixture struct {
	*world.Owner
	t       *testing.T
	running sync.WaitGroup
}

var team = mesh.ProxyID{Kind: mesh.Ingress, Namespace: "team", Instance: "edge"}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Owner: world.New(world.Config{}), t: t}
	t.Cleanup(f.running.Wait)
	f.running.Go(func() { _ = f.Run(t.Context()) })
	for _, source := range mesh.Sources {
		f.send(mesh.Synced{Source: source})
	}
	f.send(mesh.SetWorkload{Workload: &mesh.Workload{Name: team.Workload(), Ingress: true, SecretReader: team.Workload()}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "shared"}, Ingress: true, SecretReader: mesh.ControlPlaneReader()}})
	return f
}

func (f *fixture) send(updates ...mesh.Update) {
	if err := f.Send(f.t.Context(), updates...); err != nil {
		f.t.Fatal(err)
	}
}

// names sets a Gateway of a namespace that selects all gateways and names some Secrets.
func (f *fixture) names(namespace string, secrets ...string) {
	name := mesh.ObjectName{Kind: "Gateway", Namespace: namespace, Name: "g"}
	listen := &rule.Listen{Origin: rule.Origin{Object: name}, Servers: []rule.Server{{TLS: &rule.Terminate{Credentials: secrets}}}}
	f.send(mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Listen: listen}})
}

func (f *fixture) await(what string, reader mesh.WorkloadName, secret string, matches func(*mesh.SecretState) bool) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	for range f.Watch(ctx) {
		if matches(f.Snapshot().SecretsOf(reader).At(secret)) {
			return
		}
	}
	f.t.Fatalf("%s: the state is %+v", what, f.Snapshot().SecretsOf(reader).At(secret))
}

func withdrawn(s *mesh.SecretState) bool { return s == nil }

func has(problem mesh.SecretProblem, chain []byte) func(*mesh.SecretState) bool {
	return func(s *mesh.SecretState) bool {
		return s != nil && s.Problem == problem && (s.Credential == nil && chain == nil || s.Credential != nil && bytes.Equal(s.Credential.Chain, chain))
	}
}

func TestControlPlaneReadsOnlyNamedSecrets(t *testing.T) {
	api, reader := fakes.NewSecretServer(t, mesh.SystemNamespace), mesh.ControlPlaneReader()
	f, data := newFixture(t), fakes.TLSSecret(t, "a.example.com")
	const own = statePrefix + "trust.root.key"
	api.Put(own, data)
	f.running.Go(func() { _ = Read(t.Context(), f, api.API) })

	f.names("shop", "tls", own)
	f.await("the Gateway comes first", reader, "tls", has(mesh.SecretMissing, nil))
	f.await("a Gateway names the CA key", reader, own, has(mesh.SecretInvalid, nil))
	api.Put("tls", data)
	f.await("created", reader, "tls", has("", data["tls.crt"]))
	api.Put("tls", map[string][]byte{"tls.crt": data["tls.crt"]})
	f.await("broken", reader, "tls", has(mesh.SecretInvalid, data["tls.crt"]))
	f.names("shop")
	f.await("no Gateway names it", reader, "tls", withdrawn)
	if api.WasRead(own) {
		t.Errorf("%s was read", own)
	}
}

func TestNewLeaderKeepsTheLastValidContent(t *testing.T) {
	api, reader := fakes.NewSecretServer(t, mesh.SystemNamespace), mesh.ControlPlaneReader()
	f, data := newFixture(t), fakes.TLSSecret(t, "a.example.com")
	f.names("shop", "tls")
	f.send(mesh.SetSecret{Reader: reader, Name: "tls", State: credential.NextState(nil, mesh.CredentialName{Namespace: mesh.SystemNamespace, Name: "tls"}, data, nil)})
	f.await("from the previous leader", reader, "tls", func(s *mesh.SecretState) bool {
		now := f.Snapshot()
		shared := now.Gateways.At(mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "shared"})
		return now.Ready && shared != nil && len(now.SecretNames(shared)) > 0 && has("", data["tls.crt"])(s)
	})
	f.running.Go(func() { _ = Read(t.Context(), f, api.API) })
	f.await("deleted meanwhile", reader, "tls", has(mesh.SecretMissing, data["tls.crt"]))
}

// pipe is the server's end of a gateway's stream.
type pipe struct {
	grpc.ServerStream
	t       *testing.T
	names   chan []string
	reports chan *workloadpb.SecretReport
}

func (p pipe) Context() context.Context             { return p.t.Context() }
func (p pipe) Send(m *workloadpb.SecretNames) error { p.names <- m.GetNames(); return nil }

func (p pipe) Recv() (*workloadpb.SecretReport, error) {
	select {
	case r := <-p.reports:
		return r, nil
	case <-p.Context().Done():
		return nil, p.Context().Err()
	}
}

func TestGatewayReportsOnlyItsOwnSecrets(t *testing.T) {
	f, chain := newFixture(t), fakes.TLSSecret(t, "a.example.com")["tls.crt"]
	stream := pipe{t: t, names: make(chan []string, 10), reports: make(chan *workloadpb.SecretReport)}
	as := func(id mesh.ProxyID) *Server {
		return &Server{State: f, Identify: func(context.Context) (mesh.ProxyID, error) { return id, nil }}
	}
	if err := as(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "team", Instance: "edge"}).Follow(stream); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a sidecar got %v", err)
	}
	f.names("shop", "foreign")
	f.names("team", "tls")
	f.running.Go(func() { _ = as(team).Follow(stream) })
	names := <-stream.names
	for len(names) == 0 { // the state applies updates asynchronously
		names = <-stream.names
	}
	if !slices.Equal(names, []string{"tls"}) {
		t.Fatalf("the gateway is to read %v", names)
	}
	stream.reports <- &workloadpb.SecretReport{Name: "foreign", Chain: chain}
	stream.reports <- &workloadpb.SecretReport{Name: "tls", Chain: []byte("junk")}
	f.await("a malformed report", team.Workload(), "tls", has(mesh.SecretInvalid, nil))
	stream.reports <- &workloadpb.SecretReport{Name: "tls", Chain: chain}
	f.await("a report", team.Workload(), "tls", has("", chain))
	if s := f.Snapshot(); s.Secrets.Len() != 1 || s.Certificates().Len() != 1 {
		t.Errorf("the state has %d readers and %d certificates, want 1 each", s.Secrets.Len(), s.Certificates().Len())
	}
	f.send(mesh.DeleteWorkload{Name: team.Workload()})
	f.await("the pod is gone", team.Workload(), "tls", withdrawn)
}
