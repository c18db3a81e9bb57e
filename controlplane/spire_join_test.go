//go:build integration

package controlplane_test

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/trust/spire/spiretest"
)

// TestSPIREJoins: a cluster with a SPIRE server joins a federation that has none. The token is good until SPIRE is there, and what
// the cluster exports arrives at the others. It joins again with another key, below which SPIRE then signs, and is evicted.
func TestSPIREJoins(t *testing.T) {
	m := meshtest.Start(t, meshtest.Clusters("east"), meshtest.Alone("west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	socket := filepath.Join(meshtest.ShortDir(t), "spire.sock")
	token := east.Token("west")
	join := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
		defer cancel()
		_, err := west.Federation().Join(ctx, &adminpb.JoinRequest{Token: token, Region: "west", Gateways: []string{west.Gateway()}, SpireSocket: socket})
		return err
	}
	if err := join(); hint.CodeOf(err) != "spire_unreachable" {
		t.Fatalf("without a SPIRE server: %v", err)
	}
	spiretest.New(t, "west.mesh.test", filepath.Join(west.Dir(), "spire"), socket).Start(t)
	if err := join(); err != nil {
		t.Fatalf("with the same token: %v, hint %q", err, hint.Of(err))
	}
	west.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews", Export: true})
	reviews := mesh.ServiceName{Namespace: "shop", Name: "reviews"}
	known := func() {
		t.Helper()
		for begun := time.Now(); !east.Knows(reviews, "west"); {
			if time.Since(begun) > meshtest.Patience {
				t.Fatal("east does not learn what west exports")
			}
		}
	}
	known()

	again, err := east.Federation().CreateToken(t.Context(), &adminpb.CreateTokenRequest{Cluster: "west", Rejoin: true})
	if err != nil {
		t.Fatal(err)
	}
	token = again.GetToken()
	if err := join(); !strings.Contains(hint.Of(err), "omit --ca") {
		t.Errorf("joined again with another SPIRE server: %v, hint %q", err, hint.Of(err))
	}
	if answer, err := west.Federation().Join(t.Context(), &adminpb.JoinRequest{Token: token}); err != nil || !answer.GetRejoined() {
		t.Fatalf("joined again: %v, %v, hint %q", answer, err, hint.Of(err))
	}
	identity := func(c *meshtest.Cluster, instance string) *meshtest.Identity {
		t.Helper()
		c.Register(meshtest.Instance{Namespace: "shop", Name: instance})
		id, err := c.Identity(t.Context(), "shop", instance)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	held := identity(west, "ratings-1")
	if err := identity(east, "caller-1").Takes(held); err != nil {
		t.Errorf("east refuses a proxy of west: %v", err)
	}
	known()
	evicted, err := east.Federation().EvictCluster(t.Context(), &adminpb.EvictClusterRequest{Cluster: "west"})
	if err != nil {
		t.Fatalf("%v, hint %q", err, hint.Of(err))
	}
	if err := identity(east, "caller-2").Takes(held); err == nil {
		t.Errorf("east takes a proxy of west, which is evicted: %v", evicted)
	}
}
