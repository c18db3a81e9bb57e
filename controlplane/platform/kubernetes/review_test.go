package kubernetes

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// fakePods maps tokens to the pods that they were issued for, and names to the pods that exist.
type fakePods struct{ tokens, live map[string]kube.Pod }

func (f fakePods) Review(_ context.Context, token string) (kube.Pod, error) {
	if token == "outage" {
		return kube.Pod{}, errors.New("the API server is down")
	}
	if pod, ok := f.tokens[token]; ok {
		return pod, nil
	}
	return kube.Pod{}, kube.ErrToken
}

func (f fakePods) Pod(_ context.Context, _, name string) (kube.Pod, error) {
	if pod, ok := f.live[name]; ok {
		return pod, nil
	}
	return kube.Pod{}, kube.ErrNoPod
}

func TestTokenReviewAdmitsOnlyLivePodsWithAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := func(name, uid string) kube.Pod {
			return kube.Pod{Namespace: "shop", Name: name, UID: uid, Account: "web"}
		}
		system := func(name, uid, account string) kube.Pod {
			return kube.Pod{Namespace: mesh.SystemNamespace, Name: name, UID: uid, Account: account}
		}
		gateway, controlPlane := system("gateway", "g1", gatewayAccount), system("controlplane", "c1", "isthmus-controlplane")
		api := fakePods{live: map[string]kube.Pod{"gateway": gateway, "controlplane": controlPlane}, tokens: map[string]kube.Pod{
			"sidecar": pod("web", "1"), "replaced": pod("web", "0"), "no sidecar": pod("bare", "2"), "deleted": pod("gone", "3"), "not seen yet": pod("late", "4"),
			"gateway": gateway, "replaced gateway": system("gateway", "g0", gatewayAccount), "deleted gateway": system("gone", "g2", gatewayAccount), "other account": controlPlane,
			"ingress": system("ingress", "i1", "ingress"), "replaced ingress": system("ingress", "i0", "ingress"), "team gateway": pod("edge", "5"),
			"edge": system("edge", "e1", mesh.EdgeAccount), "replaced edge": system("edge", "e0", mesh.EdgeAccount),
		}}
		state := world.New(world.Config{})
		go state.Run(t.Context())
		add := func(name, uid string, bare bool) {
			w := &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: name}, UID: uid, Bare: bare}
			if err := state.Send(t.Context(), mesh.SetWorkload{Workload: w}); err != nil {
				t.Error(err)
			}
		}
		add("web", "1", false)
		add("bare", "2", true)
		for _, p := range []kube.Pod{api.tokens["ingress"], api.tokens["team gateway"], api.tokens["edge"]} {
			edge := p.Account == mesh.EdgeAccount
			w := &mesh.Workload{Name: mesh.WorkloadName{Namespace: p.Namespace, Name: p.Name}, UID: p.UID, Ingress: !edge, Edge: edge}
			if err := state.Send(t.Context(), mesh.SetWorkload{Workload: w}); err != nil {
				t.Error(err)
			}
		}
		time.AfterFunc(knownWithin/2, func() { add("late", "4", false) })
		for _, c := range []struct {
			token string
			code  codes.Code
			kind  mesh.ProxyKind
		}{
			{"not seen yet", codes.OK, mesh.Sidecar}, {"sidecar", codes.OK, mesh.Sidecar}, {"gateway", codes.OK, mesh.EastWest},
			{"ingress", codes.OK, mesh.Ingress}, {"team gateway", codes.OK, mesh.Ingress}, {"replaced ingress", codes.PermissionDenied, ""},
			{"edge", codes.OK, mesh.Edge}, {"replaced edge", codes.PermissionDenied, ""},
			{"forged", codes.Unauthenticated, ""}, {"outage", codes.Unavailable, ""},
			{"replaced", codes.PermissionDenied, ""}, {"no sidecar", codes.PermissionDenied, ""}, {"deleted", codes.PermissionDenied, ""},
			{"replaced gateway", codes.PermissionDenied, ""}, {"deleted gateway", codes.PermissionDenied, ""}, {"other account", codes.PermissionDenied, ""},
		} {
			var want identity.Record
			if p := api.tokens[c.token]; c.code == codes.OK {
				want = identity.Record{ProxyID: mesh.ProxyID{Kind: c.kind, Namespace: p.Namespace, Instance: p.Name}, Account: p.Account, UID: p.UID}
			}
			if got, err := newReviewer(api, state).review(t.Context(), c.token); status.Code(err) != c.code || got != want {
				t.Errorf("%s: got %+v, %v; want %+v, %s", c.token, got, err, want, c.code)
			}
		}
	})
}

func (f fakePods) RenewsByToken(ctx context.Context, pod kube.Pod) (bool, error) {
	switch pod.Name {
	case "outage":
		<-ctx.Done()
	case "deleted":
		return false, kube.ErrNoPod
	default:
		time.Sleep(time.Second)
	}
	return pod.Name != "old", ctx.Err()
}

func TestRenewalNeedsTheTokenOfAPodThatCanPresentIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := world.New(world.Config{})
		go state.Run(t.Context())
		machine := &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "machine"}, Machine: true}
		if err := state.Send(t.Context(), mesh.SetWorkload{Workload: machine}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w := newReviewer(fakePods{}, state)
		for name, want := range map[string]codes.Code{
			"new": codes.Unauthenticated, "deleted": codes.Unauthenticated, "old": codes.OK, "outage": codes.OK, "machine": codes.OK,
		} {
			hurried, cancel := context.WithTimeout(t.Context(), time.Millisecond) // which must not pass for an outage
			err := w.needsToken(hurried, identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: name}})
			cancel()
			if status.Code(err) != want {
				t.Errorf("%s: got %v, want %s", name, err, want)
			}
		}
	})
}
