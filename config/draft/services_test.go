package draft

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestSplitBetweenServicesIsWeighedByTheirNames(t *testing.T) {
	old := &adminpb.Object{Kind: "VirtualService", Json: []byte(`{"spec": {"hosts": ["pay"], "http": [{"route": [
		{"destination": {"host": "pay-primary"}, "weight": 100}, {"destination": {"host": "pay-canary.shop.svc.cluster.local"}}]}]}}`)}
	d, err := Weigh(old, "", map[string]uint32{"pay-canary": 30})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := weightsIn(t, d), "[pay] 0:pay-primary=70 0:pay-canary=30"; got != want {
		t.Errorf("the weights are %s, want %s", got, want)
	}
}

func TestPreviewSeparatesServices(t *testing.T) {
	shares := func(canary float64) []*adminpb.ExplainShare {
		return []*adminpb.ExplainShare{
			{Cluster: "west", Host: "pay.shop.svc.cluster.local", Predicted: 1 - canary},
			{Cluster: "west", Host: "pay-canary.shop.svc.clusterset.local", Predicted: canary},
		}
	}
	want := []Shift{{Cluster: "west", Now: 1, Then: 0.75}, {Cluster: "west", Subset: "pay-canary", Then: 0.25}}
	if got := Shifts("pay.shop.svc.clusterset.local", shares(0), shares(0.25)); !slices.Equal(got, want) {
		t.Errorf("the shifts are %+v, want %+v", got, want)
	}
}
