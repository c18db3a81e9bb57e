package world

import (
	"net/netip"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// permutations calls visit with every order of updates.
func permutations(updates []mesh.Update, from int, visit func([]mesh.Update)) {
	if from == len(updates) {
		visit(updates)
	}
	for i := from; i < len(updates); i++ {
		updates[from], updates[i] = updates[i], updates[from]
		permutations(updates, from+1, visit)
		updates[from], updates[i] = updates[i], updates[from]
	}
}

func TestListedServiceIgnoresEventOrder(t *testing.T) {
	address := netip.MustParseAddr("10.0.0.1")
	service := func(selector map[string]string) mesh.Update {
		return mesh.SetObject{
			Name:  mesh.ObjectName{Kind: config.KindService, Namespace: ratings.Namespace, Name: ratings.Name},
			Value: &mesh.Service{Name: ratings, Selector: selector, Listed: true, Ports: []mesh.Port{{Number: 80, TargetPort: 8080}}},
		}
	}
	for _, c := range []struct {
		why       string
		selector  map[string]string
		namespace string // of the pod
		served    bool
	}{
		{"the Service selects the pod", map[string]string{"app": "ratings"}, "shop", true},
		{"the slice lists a pod that is not selected", map[string]string{"app": "other"}, "shop", true},
		{"the Service has no selector", nil, "shop", true},
		{"the slice lists a pod of another namespace", map[string]string{"app": "ratings"}, "bank", false},
	} {
		pod := instance("ratings-1", address.String())
		pod.Name.Namespace = c.namespace
		updates := []mesh.Update{service(c.selector), mesh.SetWorkload{Workload: pod}, mesh.SetEndpoints{
			Service: ratings, Endpoints: []mesh.Listed{{Workload: pod.Name, Address: address, Ports: map[string]uint32{"": 8080}, Ready: true}},
		}}
		want := Folded{}.Apply(updates...).Snapshot()
		if served, callable := want.Serving.At(pod.Name) != nil, len(want.Backends.At(ratings).Callable()) > 0; served != c.served || callable != c.served {
			t.Errorf("%s: the sidecar serves it: %v, callers use mTLS: %v, want %v", c.why, served, callable, c.served)
		}
		permutations(updates, 0, func(order []mesh.Update) {
			var got Folded
			for _, u := range order {
				got = got.Apply(u)
			}
			if diff := gocmp.Diff(plainOf(want), plainOf(got.Snapshot()), compare); diff != "" {
				t.Errorf("%s: order %T, %T, %T: -at once +one by one:\n%s", c.why, order[0], order[1], order[2], diff)
			}
		})
	}
}
