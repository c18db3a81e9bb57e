//go:build integration

package federation

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/trustlink"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/bundle"
	"isthmus.dev/isthmus/trust/rotation"
)

func (c *cluster) check(id string) (out Check) {
	for _, check := range c.core.Checks() {
		if check.ID == id {
			out = check
		}
	}
	return out
}

// linked has the authority trust the roots of a partner whose endpoint is away.
func linked(t *testing.T, authority *cluster) {
	t.Helper()
	theirs, err := fakes.NewPartner("partner.test")
	if err != nil {
		t.Fatal(err)
	}
	l := document.Link{
		Name: "partner", Endpoint: "https://" + testport.Reserve(t).String(), Profile: documentpb.Link_HTTPS_WEB,
		Bundle: bundle.Bundle{TrustDomain: "partner.test", Roots: theirs.Roots()},
	}
	if err := authority.core.Link(t.Context(), l); err != nil {
		t.Fatal(err)
	}
	if check := authority.check("links"); check.Status != health.Warn || !contains(check.Message, `proposed: link "partner": no response`) || check.Hint == "" {
		t.Errorf("the endpoint of a link is away: %+v", check)
	}
	if err := authority.core.AcceptLink("partner"); err != nil {
		t.Fatal(err)
	}
}

// TestLinkWritten: what the authority does about a link is in the audit log, and who said so.
func TestLinkWritten(t *testing.T) {
	all := federation(t, "east", "west")
	linked(t, all[0])
	all[1].until("the link", func() bool { return len(all[1].trust.Links) == 1 })
	if check := all[1].check("links"); check.ID != "" {
		t.Errorf("a member speaks of an endpoint that it does not ask: %+v", check)
	}
	if err := all[0].core.Unlink("partner"); err != nil {
		t.Fatal(err)
	}
	all[1].until("the end of the link", func() bool { return len(all[1].trust.Links) == 0 })
	all[1].until("the authority's log", func() bool { return all[1].core.Audit().Head() == all[0].core.Audit().Head() })
	var got []string
	for _, e := range all[1].core.Audit().Since(0) {
		if slices.Contains([]audit.Action{audit.Linked, audit.LinkRoots, audit.Unlinked}, e.Action) {
			got = append(got, fmt.Sprintf("%s %s %s%s %d", e.Action, e.Object, e.Detail["trustDomain"], e.Detail["by"], len(e.Detail["roots"])))
		}
	}
	if want := []string{"linked partner partner.test 64", "link_roots partner a person 64", "unlinked partner  0"}; !slices.Equal(got, want) {
		t.Errorf("log:\n%q, want\n%q", got, want)
	}
}

// TestLinkInRotation: before the old root goes, a link has five refresh hints to see the new one. It is no member: nobody waits
// for it where a rotation is undone.
func TestLinkInRotation(t *testing.T) {
	all, passphrase := guarded(t, "east", "west")
	east, west := all[0], all[1]
	linked(t, east)
	pause(t, all, rotation.Soak)
	waits := func(c *cluster, after time.Duration) bool {
		started := c.core.Membership().Roster().Current().Rotation.Started
		return slices.ContainsFunc(c.core.Gate(started.Add(after)).Waiting, func(w rotation.Waiting) bool { return w.Cluster == "partner" && w.Reason == rotation.Client })
	}
	if at := 5 * bundle.RefreshHint; !waits(east, at-time.Second) || waits(east, at) {
		t.Errorf("the gate does not wait for the link until %s after the new root was published", at)
	}

	east.stop()
	if _, err := west.restore(RestoreRequest{Passphrase: passphrase}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := west.core.Membership().Evict("east", ""); err != nil {
		t.Fatal(err)
	}
	if !waits(west, 0) {
		t.Error("the new authority does not wait for the link")
	}
	var err error
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		if err = west.core.Abort(); err == nil || time.Now().After(end) {
			break
		}
	}
	if err != nil {
		t.Errorf("a rotation with a link cannot be undone: %v; %s", err, hint.Of(err))
	}
}

// TestEndpointAlarm: an address that is lost with a restart is an alarm, for links cannot follow a rotation then.
func TestEndpointAlarm(t *testing.T) {
	east := federation(t, "east")[0]
	if check := east.check("bundle-endpoint"); check.ID != "" {
		t.Errorf("nothing is to be published: %+v", check)
	}
	at := testport.Reserve(t).String()
	if err := east.core.ServeBundle(t.Context(), trustlink.Serving{Address: at, Profile: documentpb.Link_HTTPS_SPIFFE}); err != nil {
		t.Fatal(err)
	}
	east.stop()
	squatter, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer squatter.Close()
	east = east.wake()
	east.until("an alarm", func() bool {
		return slices.ContainsFunc(east.core.Alarms(), func(c Check) bool { return c.ID == "bundle-endpoint" && contains(c.Message, at) && c.Hint != "" })
	})
}
