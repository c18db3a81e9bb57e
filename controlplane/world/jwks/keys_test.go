package jwks

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/trust/store"
)

// TestKeeper: fetched keys stand in what is in force, and are there from the first moment after a restart while their issuer is away.
func TestKeeper(t *testing.T) {
	want, _ := config.KeySet([]byte(fakes.IssuerKeys(fakes.NewIssuer(t, "a"))))
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(want)) }))
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	dir, err := store.Open(t.TempDir() + "/keys")
	if err != nil {
		t.Fatal(err)
	}
	objects, findings := config.Decode([]config.File{{Name: "in", Data: []byte("apiVersion: security.istio.io/v1\nkind: RequestAuthentication\nmetadata: {name: a}\nspec: {jwtRules: [{issuer: a, jwksUri: '" + server.URL + "'}]}\n")}}, "shop")
	if len(objects) != 1 {
		t.Fatal(findings)
	}
	for _, life := range []string{"the first", "after a restart, the issuer is away"} {
		ctx, cancel := context.WithCancel(t.Context())
		owner := world.New(world.Config{Logger: slog.New(slog.DiscardHandler)})
		keeper := New(Config{Dir: dir, Snapshot: owner.Snapshot, Watch: owner.Watch, Send: owner.Send, Refused: func(netip.Addr) bool { return false }, Roots: roots, Logger: slog.New(slog.DiscardHandler)})
		ended := make(chan error, 2)
		go func() { ended <- owner.Run(ctx) }()
		updates := []mesh.Update{mesh.SetObject{Name: objects[0].ID(), Value: objects[0].Value}}
		for _, source := range mesh.Sources {
			if source != mesh.SourceKeys {
				updates = append(updates, mesh.Synced{Source: source})
			}
		}
		if err := owner.Send(ctx, updates...); err != nil {
			t.Fatal(err)
		}
		changes := owner.Watch(ctx)
		go func() { ended <- keeper.Run(ctx) }()
		for first := true; ; {
			if s := owner.Snapshot(); s.Ready {
				got := s.Access.At("shop").All[0].Issuers[0].Keys
				if got == want {
					break
				}
				if !first || life != "the first" {
					t.Fatalf("%s: the keys are %q", life, got)
				}
				first = got == "" && s.Keys.Len() == 0
			}
			<-changes
		}
		cancel()
		<-ended
		<-ended
		server.Close()
	}
}
