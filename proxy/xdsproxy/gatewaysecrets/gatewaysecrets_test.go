package gatewaysecrets

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// recorder is a stream that hands over what is sent.
type recorder struct {
	stream
	reports chan *workloadpb.SecretReport
}

func (r recorder) Send(m *workloadpb.SecretReport) error { r.reports <- m; return nil }

// keyOf returns the key that Envoy gets for the credential "tls", or nil if the secret is withheld.
func keyOf(t *testing.T, d *rewrite.Driver) []byte {
	t.Helper()
	const name = mesh.CredentialPrefix + "tls"
	keyless, err := resourceOf(name, &mesh.Credential{Chain: []byte("from the control plane")})
	if err != nil {
		t.Fatal(err)
	}
	r, ok := d.Apply(xds.State{}.Apply(xds.SecretType, []xds.Resource{keyless}, nil)).Get(xds.SecretType, name)
	if !ok {
		return nil
	}
	var secret tlsv3.Secret
	if err := r.Body.UnmarshalTo(&secret); err != nil {
		t.Fatal(err)
	}
	return append([]byte{}, secret.GetTlsCertificate().GetPrivateKey().GetInlineBytes()...)
}

func TestKeysReachEnvoyButNotTheControlPlane(t *testing.T) {
	api := fakes.NewSecretServer(t, "shop")
	dir, err := store.Open(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	config := Config{API: api.API, State: dir, Log: slog.New(slog.DiscardHandler)}
	s, sent, wanted := New(config), recorder{reports: make(chan *workloadpb.SecretReport, 100)}, make(chan []string)
	driver := rewrite.New(s.Steps()...)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = s.Run(ctx) })
	running.Go(func() { s.send(ctx, sent, wanted) })
	want := func(names ...string) { s.names <- names; wanted <- names }
	expect := func(step string, problem mesh.SecretProblem, data map[string][]byte) {
		t.Helper()
		select {
		case got := <-sent.reports:
			if want := (&workloadpb.SecretReport{Name: "tls", Problem: string(problem), Chain: data["tls.crt"]}); !proto.Equal(got, want) {
				t.Fatalf("%s: reported %v, want %v", step, got, want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("%s: no report", step)
		}
		if key := keyOf(t, driver); !bytes.Equal(key, data["tls.key"]) || (key == nil) != (data == nil) {
			t.Fatalf("%s: Envoy gets another key", step)
		}
	}

	want("tls")
	expect("before the Secret exists", mesh.SecretMissing, nil)
	first, second := fakes.TLSSecret(t, "a.example.com"), fakes.TLSSecret(t, "a.example.com")
	api.Put("tls", first)
	expect("created", "", first)
	want()
	if !bytes.Equal(keyOf(t, driver), first["tls.key"]) {
		t.Error("the key was withdrawn while the configuration still names it")
	}
	want("tls")
	expect("named again", "", first)
	api.Put("tls", second)
	expect("renewed", "", second)
	api.Put("tls", nil)
	expect("deleted", mesh.SecretMissing, second)

	api.Fail(http.StatusServiceUnavailable)
	restarted := func() []byte { return keyOf(t, rewrite.New(New(config).Steps()...)) }
	for deadline := time.Now().Add(time.Minute); !bytes.Equal(restarted(), second["tls.key"]); <-time.After(saveDelay) {
		if time.Now().After(deadline) {
			t.Fatal("a restarted agent does not have the last valid key")
		}
	}
}
