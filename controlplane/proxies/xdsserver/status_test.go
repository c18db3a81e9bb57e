package xdsserver

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// TestStandings: who follows how proxies stand is woken when one comes, goes, refuses something or has accepted everything again,
// and by nothing else.
func TestStandings(t *testing.T) {
	s := newPlane(t, nil).server
	id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "a"}
	woken := s.WatchStandings(t.Context())
	<-woken
	p, number, err := s.connect(id)
	if err != nil {
		t.Fatal(err)
	}
	said := func(types ...xds.TypeStatus) func() { return func() { s.report(id, p, number, types, nil) } }
	for _, step := range []struct {
		why  string
		do   func()
		news bool
		want mesh.Standing
	}{
		{"it has come", func() {}, true, mesh.Standing{Connected: true}},
		{"it has accepted everything, as was thought", said(xds.TypeStatus{Synced: true}), false, mesh.Standing{Connected: true}},
		{"it refuses something", said(xds.TypeStatus{Synced: true}, xds.TypeStatus{Nack: "no"}), true, mesh.Standing{Connected: true, Refused: "no"}},
		{"it has not answered the next one yet", said(xds.TypeStatus{Synced: true}, xds.TypeStatus{}), false, mesh.Standing{Connected: true, Refused: "no"}},
		{"it has accepted everything again", said(xds.TypeStatus{Synced: true}, xds.TypeStatus{Synced: true}), true, mesh.Standing{Connected: true}},
		{"it is gone", func() { s.disconnect(id, p) }, true, mesh.Standing{}},
	} {
		step.do()
		select {
		case <-woken:
			if !step.news {
				t.Errorf("%s: somebody was woken for nothing", step.why)
			}
		default:
			if step.news {
				t.Errorf("%s: nobody was woken", step.why)
			}
		}
		if got := s.Standings().At(id); got == nil || *got != step.want {
			t.Errorf("%s: %+v, want %+v", step.why, got, step.want)
		}
	}
	p.record.since = p.record.since.Add(-s.cfg.KeepGone * 2)
	if s.Status(); s.Standings().Len() != 0 {
		t.Errorf("%d stand after they were forgotten", s.Standings().Len())
	}
}
