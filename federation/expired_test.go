//go:build integration

package federation

import (
	"context"
	"crypto/x509"
	"path/filepath"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

const day = 24 * time.Hour

// backdate stops a cluster and gives it an intermediate CA that the founder issued so long ago.
func backdate(t *testing.T, founder, c *cluster, age time.Duration) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c.stop()
	keys, err := store.Open(filepath.Join(founder.dir, "trust"))
	check(err)
	key, err := keys.ReadKey("root.key")
	check(err)
	root := *founder.core.Membership().Roster().Current().Roots[0].Certificate
	root.NotBefore = time.Time{}
	old := c.core.Membership().Issuer().Certificate
	issuer := &ca.Issuer{Certificate: &root, Signer: key}
	cert, err := issuer.NewIntermediate(mesh.TrustDomain(old.PermittedURIDomains[0]), old.PublicKey, time.Now().Add(-age))
	check(err)
	files, err := store.Open(filepath.Join(c.dir, "trust"))
	check(err)
	check(files.WriteCertificates("intermediate.pem", []*x509.Certificate{cert}))
}

func (c *cluster) untilRenewed() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for range c.core.Membership().Renewed(ctx) {
		if time.Since(c.core.Membership().Issuer().Certificate.NotBefore) < time.Hour {
			return
		}
	}
	c.t.Fatal("the intermediate CA was not renewed")
}

func (c *cluster) streamFrom(name mesh.ClusterName) (s streams.PeerStatus) {
	for _, p := range c.core.Streams() {
		if p.Cluster == name {
			s = p
		}
	}
	return s
}

func TestOverdueRenewalIsReportedAndDisturbsNothing(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	east.stop()
	for _, test := range []struct {
		age  time.Duration
		want health.Status
	}{{2 * day, health.OK}, {4 * day, health.Warn}, {75 * day, health.Warn}, {77 * day, health.Fail}} {
		backdate(t, east, west, test.age)
		west = west.wake()
		if check := west.check("certificate"); check.Status != test.want || test.want != health.OK && !contains(check.Hint, "east") {
			t.Errorf("%v without a renewal: %+v, want %s", test.age, check, test.want)
		}
	}
	for _, pair := range []struct {
		at   *cluster
		from mesh.ClusterName
	}{{west, "north"}, {north, "west"}} {
		pair.at.until("the stream", func() bool { return pair.at.streamFrom(pair.from).Connected })
	}
	anchors, began := string(west.core.Membership().Trust().AnchorPEM), time.Now()
	version := north.streamFrom("west").Version
	east.wake()
	west.untilRenewed()
	north.until("a catalogue under the new certificate", func() bool { return north.streamFrom("west").Version.Compare(version) > 0 })
	for _, s := range []streams.PeerStatus{west.streamFrom("north"), north.streamFrom("west")} {
		if !s.Connected || s.Failed.After(began) {
			t.Errorf("the renewal ended the stream from %s: %s", s.Cluster, s.LastError)
		}
	}
	if check := west.check("certificate"); check.Status != health.OK || string(west.core.Membership().Trust().AnchorPEM) != anchors {
		t.Errorf("after the renewal, the proxies' anchors changed or the check is not ok: %+v", check)
	}
}

func TestExpiredClustersRecoverWhenTheAuthorityReturns(t *testing.T) {
	all := federation(t, "east", "west", "north", "south")
	east, west, north, south := all[0], all[1], all[2], all[3]
	for _, c := range all[1:] {
		backdate(t, east, c, 120*day)
	}
	if _, _, err := east.core.Membership().Evict("south", "test"); err != nil { // no member hears of it
		t.Fatal(err)
	}
	backdate(t, east, east, 120*day)
	west, north, south = west.wake(), north.wake(), south.wake()
	if check := west.check("certificate"); check.Status != health.Fail || !contains(check.Message, "expired") {
		t.Errorf("an expired member reports %+v", check)
	}
	east = east.wake()
	together(east, west, north)
	for i, c := range []*cluster{east, west, north} {
		if check := c.check("certificate"); check.Status != health.OK || c.core.Membership().Expired() {
			t.Errorf("cluster %d after the authority's return: %+v", i, check)
		}
	}
	csr, err := ca.RequestFor(south.core.Membership().Issuer().Signer)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := south.core.client.Renew(t.Context(), csr); err == nil || !south.core.Membership().Expired() {
		t.Error("the evicted cluster renewed its intermediate CA")
	}
}
