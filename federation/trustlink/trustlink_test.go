package trustlink

import (
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/bundle"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T) *membership.Membership {
	t.Helper()
	m, err := membership.Open(membership.Config{Dir: t.TempDir()})
	must(t, err)
	return m
}

// found makes m the authority, east, of a new federation.
func found(t *testing.T, m *membership.Membership) {
	t.Helper()
	_, err := m.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"127.0.0.1:1"}})
	must(t, err)
}

func TestUnreachableLinkNeedsAcceptance(t *testing.T) {
	m := open(t)
	s, err := New(Config{Membership: m, Dir: filepath.Join(t.TempDir(), "endpoint"), Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	theirs, err := fakes.NewPartner("partner.test")
	must(t, err)
	l := document.Link{
		Name: "partner", Endpoint: "https://" + testport.Reserve(t).String(), Profile: documentpb.Link_HTTPS_WEB,
		Bundle: bundle.Bundle{TrustDomain: "partner.test", Roots: theirs.Roots()},
	}
	if err := s.Link(t.Context(), l); !errors.Is(err, membership.ErrAlone) {
		t.Errorf("Link outside a federation = %v, want %v", err, membership.ErrAlone)
	}

	found(t, m)
	must(t, s.Link(t.Context(), l))
	if got := s.Links(); len(got) != 1 || got[0].State != Proposed || !errors.Is(got[0].Err, ErrUnreached) {
		t.Fatalf("Links = %+v, want one proposed link with an unreachable endpoint", got)
	}
	must(t, s.AcceptLink(audit.User{}, "partner"))
	if got := s.Links(); len(got) != 1 || got[0].Confirmed.IsZero() {
		t.Errorf("Links after AcceptLink = %+v, want one confirmed link", got)
	}
	must(t, s.Unlink(audit.User{}, "partner"))
	if got := s.Links(); len(got) > 0 {
		t.Errorf("Links after Unlink = %+v, want none", got)
	}
}
