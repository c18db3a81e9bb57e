package draft

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestSplitBetweenServicesIsWeighedByTheirNames(t *testing.T) {
	old := &adminpb.Object{Kind: "VirtualService", Json: []byte(`{"spec": {"hosts": ["pay"], "http": [{"route": [
		{"destination": {"host": "pay-primary"}, "weight": 100}, {"destination": {"host": "pay-canary.shop.svc.cluster.local"}}]}]}}`)}
	d, err := Weigh(old, map[string]uint32{"pay-canary": 30})
	if err != nil {
		t.Fatal(err)
	}
	route, err := RouteOf(&adminpb.Object{Kind: old.Kind, Json: d.Next})
	if err != nil {
		t.Fatal(err)
	}
	weights := map[string]uint32{}
	for _, to := range route.Destinations {
		weights[to.Backend] = *to.Weight
	}
	if got, want := Text(weights), "pay-canary 30, pay-primary 70"; got != want {
		t.Errorf("the weights are %s, want %s", got, want)
	}
}

func TestPreviewSeparatesServices(t *testing.T) {
	answer := func(canary float64) *adminpb.ExplainResponse {
		return &adminpb.ExplainResponse{Host: "pay.shop.svc.clusterset.local", Shares: []*adminpb.ExplainShare{
			{Cluster: "west", Host: "pay.shop.svc.cluster.local", Predicted: 1 - canary},
			{Cluster: "west", Host: "pay-canary.shop.svc.clusterset.local", Predicted: canary},
		}}
	}
	want := []Shift{{Cluster: "west", Now: 1, Then: 0.75}, {Cluster: "west", Subset: "pay-canary", Then: 0.25}}
	if got := PreviewOf(answer(0), answer(0.25)).Shifts; !slices.Equal(got, want) {
		t.Errorf("the shifts are %+v, want %+v", got, want)
	}
}
