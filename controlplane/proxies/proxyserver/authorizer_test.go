//go:build integration

package proxyserver

import (
	"context"
	"log/slog"
	"os"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	language "isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/standalone"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/identity"
)

// TestRegistered: who may have an identity. A workload is one of the state, under the account that the registry has for
// it; a gateway has an entry in the registry alone.
func TestRegistered(t *testing.T) {
	run, err := os.MkdirTemp("", "isthmus") // short: a socket lives below it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(run) })
	owner := world.New(world.Config{})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- owner.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	replica, err := standalone.New(standalone.Config{Dir: t.TempDir(), Run: run, Log: slog.New(slog.DiscardHandler)}).Connect(ctx, owner)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { replica.Close() })
	cluster, err := replica.Open(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := authorizer{state: owner, verifyGateway: replica.VerifyGateway}

	sidecar := func(instance, account string) identity.Record {
		return identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: instance}, Account: account}
	}
	gateway := func(instance string) identity.Record {
		return identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: instance}, Account: "gateway"}
	}
	if err := w.registered(ctx, sidecar("reviews-1", "reviews")); status.Code(err) != codes.Unavailable {
		t.Errorf("before the state is loaded: %v, want an error that lets it ask again", err)
	}
	name := mesh.WorkloadName{Namespace: "shop", Name: "reviews-1"}
	updates := []mesh.Update{mesh.SetWorkload{Workload: &mesh.Workload{Name: name, ServiceAccount: "reviews"}},
		mesh.Synced{Source: mesh.SourceRegistry}, mesh.Synced{Source: mesh.SourceRemote}, mesh.Synced{Source: mesh.SourceTrust}, mesh.Synced{Source: mesh.SourceAllocated}, mesh.Synced{Source: mesh.SourceKeys}}
	if err := owner.Send(ctx, updates...); err != nil {
		t.Fatal(err)
	}
	entry := mesh.ObjectName{Kind: language.KindWorkloadEntry, Namespace: mesh.SystemNamespace, Name: "gateway"}
	if _, err := cluster.Settings().Objects.Commit(ctx, language.Change{Name: entry, JSON: []byte(`{}`), Expect: language.AnyVersion}); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		why  string
		who  identity.Record
		want codes.Code
	}{
		{"a registered workload", sidecar("reviews-1", "reviews"), codes.OK},
		{"one that is registered under another account now", sidecar("reviews-1", "admin"), codes.PermissionDenied},
		{"one that is not registered", sidecar("reviews-2", "reviews"), codes.PermissionDenied},
		{"a registered gateway", gateway("gateway"), codes.OK},
		{"a gateway that is not", gateway("gateway-2"), codes.PermissionDenied},
	} {
		if err := w.registered(ctx, test.who); status.Code(err) != test.want {
			t.Errorf("%s: %v, want %v", test.why, err, test.want)
		}
	}
	gone, cancelled := context.WithCancel(ctx)
	cancelled()
	if err := w.registered(gone, gateway("gateway")); status.Code(err) != codes.Unavailable {
		t.Errorf("a registry that does not answer: %v, want an error that lets it ask again", err)
	}
}

// TestParty: what a proxy is told that its workload is called is right from the start, though its registration may be a moment old.
func TestParty(t *testing.T) {
	owner := world.New(world.Config{})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- owner.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	w := authorizer{state: owner}
	record := identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "reviews-1"}, Account: "reviews"}
	told := make(chan traffic.Party)
	go func() { told <- w.partySoon(ctx, record) }()
	for _, update := range []mesh.Update{
		mesh.SetTrust{Trust: &mesh.Trust{Self: "east", Federation: "fed.test"}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: record.Workload(), Labels: map[string]string{"app": "reviews", "version": "v2"}}},
	} {
		if err := owner.Send(ctx, update); err != nil {
			t.Fatal(err)
		}
	}
	want := traffic.Party{Cluster: "east", Namespace: "shop", Workload: "reviews-v2", App: "reviews", Version: "v2", Principal: "east.fed.test/ns/shop/sa/reviews"}
	if got := <-told; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	gateway := identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}, Account: "gateway"}
	if got := w.partySoon(ctx, gateway).String(); got != "east/"+mesh.SystemNamespace+"/gateway/gateway/latest" {
		t.Errorf("a gateway is %s", got)
	}
}
