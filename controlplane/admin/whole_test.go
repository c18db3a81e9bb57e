package admin

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// TestWhole: a control plane that has just started says nothing about a mesh that it has read a part of.
func TestWhole(t *testing.T) {
	l := newLab(t)
	ratings := mesh.ServiceName{Namespace: "shop", Name: "ratings"}
	part := world.Folded{}.Apply(mesh.SetTrust{Trust: member("shop").Trust})
	l.snapshot.Store(part.Snapshot())
	for name, ask := range map[string]func(context.Context) (any, error){
		"services": func(ctx context.Context) (any, error) {
			return l.mesh.ListServices(ctx, &adminpb.ListServicesRequest{})
		},
		"findings": func(ctx context.Context) (any, error) { return l.config.Analyze(ctx, &adminpb.AnalyzeRequest{}) },
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		if answer, err := ask(ctx); err == nil {
			t.Errorf("%s: with a part of the state read there is an answer: %v", name, answer)
		}
		cancel()
	}
	if check, err := l.mesh.Check(t.Context(), &adminpb.CheckRequest{}); err != nil || len(check.GetChecks()) == 0 {
		t.Errorf("check: %v, %v; it says how far the state is", check, err)
	}
	updates := []mesh.Update{mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "ratings"}, Value: &mesh.Service{Name: ratings}}}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	time.AfterFunc(50*time.Millisecond, func() { l.snapshot.Store(part.Apply(updates...).Snapshot()) })
	list, err := l.mesh.ListServices(t.Context(), &adminpb.ListServicesRequest{})
	if err != nil || len(list.GetServices()) != 1 {
		t.Errorf("once all is read: %v, %v; want ratings", list, err)
	}
}

// TestWholeNever: where the state is never read, the answer says so.
func TestWholeNever(t *testing.T) {
	c := Config{State: showing(&world.Snapshot{})}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := c.whole(ctx, "/isthmus.admin.v1.Mesh/ListServices")
	if status.Code(err) != codes.Unavailable || hint.CodeOf(err) != "starting" || hint.Of(err) == "" {
		t.Errorf("got %v, code %q, hint %q", err, hint.CodeOf(err), hint.Of(err))
	}
}
