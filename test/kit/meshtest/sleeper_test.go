//go:build integration

package meshtest_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

// roots gives the roots that a cluster trusts, and whether one is replacing another.
func roots(t *testing.T, c *meshtest.Cluster) (ids []string, rotating bool) {
	t.Helper()
	s, err := c.Trust().TrustStatus(t.Context(), &adminpb.TrustStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range s.GetRoots() {
		ids = append(ids, r.GetRootId())
	}
	return ids, s.GetRotation() != nil
}

// TestProxiesOfASleeper: the proxies of a cluster that slept through a rotation have certificates by a root that has ended, and
// know no other. Their control plane takes them, they take it, and what they get next is by the root of today.
func TestProxiesOfASleeper(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	held, err := west.Identity(t.Context(), "shop", "caller")
	if err != nil {
		t.Fatal(err)
	}
	west.Stop()
	after := rotate(t, east, &adminpb.RotateRootRequest{})
	i := review("reviews-1")
	i.Export = true
	east.Run(i)

	west.Start()
	until(t, "the root of today", func() bool {
		now, _ := roots(t, west)
		return len(now) == 1 && now[0] == after
	})
	caller, err := west.Connect(t.Context(), meshtest.ProxyConfig{Identity: held})
	if err != nil {
		t.Fatal(err)
	}
	caller.Wait("what east exports, by the old certificate", func(s xds.State) bool { return len(meshtest.Endpoints(s, imported, 8080)) > 0 })
	old, err := held.Issuer()
	if err != nil {
		t.Fatal(err)
	}
	until(t, "a certificate by the root of today", func() bool {
		now, err := west.Renew(held).Issuer()
		return err == nil && bytes.Equal(now.RawSubjectPublicKeyInfo, old.RawSubjectPublicKeyInfo) && !bytes.Equal(now.RawIssuer, old.RawIssuer)
	})
}

// rotationPatience is for a rotation that leaves somebody behind, which gives everybody else a minute in two of its phases.
const rotationPatience = 4 * time.Minute

// rotate replaces the root without waiting for who is away, and gives the new one.
func rotate(t *testing.T, authority *meshtest.Cluster, how *adminpb.RotateRootRequest) string {
	t.Helper()
	// Nobody else is there to hold what the authority would be restored from.
	backup, err := authority.Trust().BackupAuthority(t.Context(), &adminpb.BackupAuthorityRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := authority.Trust().BackupAuthority(t.Context(), &adminpb.BackupAuthorityRequest{Written: backup.GetHash()}); err != nil {
		t.Fatal(err)
	}
	before, _ := roots(t, authority)
	how.SoakMs, how.DeadlineUnix = 1, time.Now().Add(2*time.Second).Unix()
	if _, err := authority.Trust().RotateRoot(t.Context(), how); err != nil {
		t.Fatal(err)
	}
	var now []string
	for begun, rotating := time.Now(), true; rotating || now[0] == before[0]; now, rotating = roots(t, authority) {
		if time.Since(begun) > rotationPatience {
			t.Fatalf("the root is not replaced after %v", rotationPatience)
		}
	}
	return now[0]
}

// TestRejoin by the admin API: what `isthmus check` says, the token, and a cluster that has all it had.
func TestRejoin(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	i := review("reviews-1")
	i.Export = true
	west.Run(i)
	until(t, "what west exports", func() bool { return east.Knows(reviews, "west") })
	west.Stop()
	after := rotate(t, east, &adminpb.RotateRootRequest{Forced: true})
	until(t, "its end, for nobody vouches for west", func() bool { return !east.Knows(reviews, "west") })
	west.Start()
	until(t, "a check that fails", func() bool {
		answer, err := west.Mesh().Check(t.Context(), &adminpb.CheckRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(answer.GetChecks(), func(c *adminpb.Check) bool {
			return c.GetId() == "certificate" && c.GetStatus() == "fail" && strings.Contains(c.GetHint(), "token create west --rejoin")
		})
	})
	token, err := east.Federation().CreateToken(t.Context(), &adminpb.CreateTokenRequest{Cluster: "west", Rejoin: true})
	if err != nil {
		t.Fatal(err)
	}
	answer, err := west.Federation().Join(t.Context(), &adminpb.JoinRequest{Token: token.GetToken(), ExpectCluster: "west"})
	if err != nil || !answer.GetRejoined() {
		t.Fatalf("%v, %v", answer, err)
	}
	if now, _ := roots(t, west); len(now) != 1 || now[0] != after {
		t.Errorf("west trusts %v, want %s", now, after)
	}
	until(t, "what west exports, again", func() bool { return east.Knows(reviews, "west") })
}

// until asks again and again, for as long as a test is patient.
func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for begun := time.Now(); !ok(); {
		if time.Since(begun) > meshtest.Patience {
			t.Fatalf("%s: not after %v", what, meshtest.Patience)
		}
	}
}
