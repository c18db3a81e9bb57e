package inspection

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
)

// withClients returns a fixture with a plan as a control plane has it, and a policy that names 30 clients.
func withClients(t *testing.T, documents ...string) fixture {
	for i := range 30 {
		documents = append(documents, policy(fmt.Sprint("p", i), fmt.Sprintf("{rules: [{from: [{source: {principals: [%s%d]}}]}]}", web, i)))
	}
	f := newFixture(t, documents...)
	plan := build.New(translate.Options{}).WithAllHosts(false).Step(f.Snapshot())
	f.Plan = func() build.Plan { return plan }
	return f
}

func TestVerdictsTranslateNoServiceEntry(t *testing.T) {
	allocations := func(entries int) float64 {
		var documents []string
		for i := range entries {
			documents = append(documents, fmt.Sprintf(`{apiVersion: networking.istio.io/v1, kind: ServiceEntry,
metadata: {name: e%d, namespace: shop}, spec: {hosts: [e%[1]d.example.com], addresses: [192.0.2.%[1]d], resolution: DNS,
ports: [{number: 80, name: http, protocol: HTTP}]}}`, i+1))
		}
		f := withClients(t, documents...)
		return testing.AllocsPerRun(1, func() { f.access(t, &adminrpc.ServiceAccessRequest{Idle: true}) })
	}
	if few, many := allocations(1), allocations(100); many > 1.1*few {
		t.Errorf("the report makes %.0f allocations beside 1 ServiceEntry, and %.0f beside 100", few, many)
	}
}

func TestReportStopsWithItsRequest(t *testing.T) {
	f, request := withClients(t), &adminrpc.ServiceAccessRequest{Namespace: "shop", Name: "reviews", Idle: true}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var allocations []float64
	var got []codes.Code
	for _, ctx := range []context.Context{t.Context(), ended} {
		allocations = append(allocations, testing.AllocsPerRun(1, func() {
			_, err := f.ServiceAccess(ctx, request)
			got = append(got, status.Code(err))
		}))
	}
	if !slices.Equal(slices.Compact(got), []codes.Code{codes.OK, codes.Canceled}) {
		t.Errorf("got the codes %v, want OK and then Canceled", got)
	}
	if allocations[1] > allocations[0]/5 {
		t.Errorf("a canceled report makes %.0f allocations, and a whole one %.0f", allocations[1], allocations[0])
	}
}
