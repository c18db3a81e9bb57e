package admin

import (
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// TestMoment: a question about the past is answered by what was known then, and one that cannot be is refused with a reason.
func TestMoment(t *testing.T) {
	s, now := calling(), time.Now()
	ask := func(at time.Time) (int, error) {
		r, err := s.Stat(t.Context(), &adminpb.StatRequest{Kind: "service", Name: "web", AtUnixMs: at.UnixMilli()})
		return len(r.GetStats()), err
	}
	if _, err := ask(now); err == nil {
		t.Error("a control plane that remembers nothing answers about the past")
	}
	was := *s.config.State.Snapshot()
	var h history.History
	h.Add(history.Moment{At: now.Add(-time.Minute), Snapshot: &was})
	s.config.Telemetry.Past = &h
	s.config.State = fakeState{showing(member("shop")).snapshot, s.config.State.Folded()}
	if n, err := ask(now.Add(-time.Second)); err != nil || n != 1 {
		t.Errorf("there was a service: %d, %v", n, err)
	}
	if n, err := ask(time.UnixMilli(0)); err != nil || n != 0 {
		t.Errorf("0 is now, when it is gone: %d, %v", n, err)
	}
	for at, code := range map[time.Time]string{now.Add(time.Hour): "usage", now.Add(-time.Hour): history.CodeForgotten} {
		if _, err := ask(at); hint.CodeOf(err) != code || hint.Of(err) == "" {
			t.Errorf("about %v: %v (%s), code %s, want %s", at, err, hint.Of(err), hint.CodeOf(err), code)
		}
	}
}

// TestRemembered: of the past there are rules as they were in force, and the checks of what is remembered; what is not is said.
func TestRemembered(t *testing.T) {
	was, now, h := *member("shop"), time.Now(), &history.History{}
	name := func(kind, name string) mesh.ObjectName {
		return mesh.ObjectName{Kind: kind, Namespace: "shop", Name: name}
	}
	reviews, web := name(config.KindVirtualService, "reviews"), name(config.KindService, "web")
	said := []byte(`{"apiVersion":"networking.istio.io/v1","kind":"VirtualService"}`)
	was.Objects = immutable.From(map[mesh.ObjectName]*any{reviews: new(any(&rule.Object{Name: reviews, Source: said})), web: new(any(&mesh.Service{}))})
	was.Findings = immutable.From(map[mesh.ObjectName]*[]mesh.Finding{name(config.KindVirtualService, "broken"): {{Level: mesh.LevelError}}})
	h.Add(history.Moment{At: now.Add(-time.Minute), Snapshot: &was})
	c := Config{Telemetry: Telemetry{Past: h}, State: showing(member("shop"))}
	s, at := objects{config: c}, now.Add(-time.Second).UnixMilli()
	r, err := s.Get(t.Context(), &adminpb.GetRequest{Kind: "vs", Namespace: "shop", AtUnixMs: at})
	if err != nil || len(r.GetObjects()) != 1 || string(r.GetObjects()[0].GetJson()) != string(said) || len(r.GetObjects()[0].GetStatus()) == 0 || r.GetRefused() != 1 {
		t.Errorf("rules that were in force: %v, %v", r, err)
	}
	for kind, code := range map[string]string{"svc": "no_past", "we": "no_past", "dr": "not_found"} {
		if _, err := s.Get(t.Context(), &adminpb.GetRequest{Kind: kind, Namespace: "shop", Name: "web", AtUnixMs: at}); hint.CodeOf(err) != code || hint.Of(err) == "" {
			t.Errorf("%s: %v (%s), want %s", kind, err, hint.CodeOf(err), code)
		}
	}
	checks, err := (&meshServer{config: c}).Check(t.Context(), &adminpb.CheckRequest{AtUnixMs: at})
	var ids []string
	for _, one := range checks.GetChecks() {
		ids = append(ids, one.GetId())
	}
	if want := []string{"state", "federation", "peers", "services", "proxies"}; err != nil || !slices.Equal(ids, want) {
		t.Errorf("checks of the past: %q, %v, want %q", ids, err, want)
	}
}
