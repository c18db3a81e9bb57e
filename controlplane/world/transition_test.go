package world

import (
	"fmt"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/mesh"
)

func colored(color, address string) *mesh.Workload {
	w := instance(color, address)
	w.Labels = map[string]string{"color": color}
	return w
}

func listedService(name mesh.ServiceName, color string) mesh.SetObject {
	u := setService(name, nil)
	service := u.Value.(*mesh.Service)
	service.Listed = true
	if color != "" {
		service.Selector = map[string]string{"color": color}
	}
	return u
}

func listAt(w *mesh.Workload, port uint32) mesh.SetEndpoints {
	e := mesh.Listed{Workload: w.Name, Address: w.Address, Ports: map[string]uint32{"http": port}, Ready: true}
	return mesh.SetEndpoints{Service: ratings, Endpoints: []mesh.Listed{e}}
}

// trafficOf describes which pods get the mTLS traffic of ratings, and on which ports the given pods serve it.
func trafficOf(s *Snapshot, pods ...*mesh.Workload) string {
	var called, serving []string
	for _, w := range s.Backends.At(ratings).Instances {
		if w.Ready && !w.Bare {
			called = append(called, w.Name.Name)
		}
	}
	for _, w := range pods {
		if of := s.Serving.At(w.Name); of != nil {
			for _, service := range of.Services {
				if service.Name == ratings {
					serving = append(serving, fmt.Sprint(w.Name.Name, ":", service.TargetPortAt(w, service.Ports[0])))
				}
			}
		}
	}
	return fmt.Sprint("to ", called, ", served by ", serving)
}

func TestListedPodsGetMTLSInAnyOrder(t *testing.T) {
	for _, c := range []struct {
		namespace string
		port      uint32
		want      string
	}{
		{"shop", 80, "to [blue], served by [blue:80]"},
		{"shop", 81, "to [blue], served by [blue:81]"}, // the slice overrides targetPort
		{"bank", 80, "to [blue], served by []"},        // the pod's own Service has this port
		{"bank", 81, "to [], served by []"},            // another namespace opens no port
	} {
		for _, targetRef := range []bool{true, false} {
			pod := colored("blue", "10.0.0.1")
			pod.Name.Namespace = c.namespace
			slice := listAt(pod, c.port)
			if !targetRef {
				slice.Endpoints[0].Workload = mesh.WorkloadName{}
			}
			own := listedService(mesh.ServiceName{Namespace: c.namespace, Name: "own"}, "blue")
			updates := []mesh.Update{listedService(ratings, ""), own, mesh.SetWorkload{Workload: pod}, slice}
			want := Folded{}.Apply(updates...).Snapshot()
			if got := trafficOf(want, pod); got != c.want {
				t.Errorf("%+v, targetRef %t: got %s", c, targetRef, got)
			}
			permutations(updates, 0, func(order []mesh.Update) {
				var got Folded
				for _, u := range order {
					got = got.Apply(u)
				}
				if diff := gocmp.Diff(plainOf(want), plainOf(got.Snapshot()), compare); diff != "" {
					t.Errorf("%+v, targetRef %t: -at once +one by one:\n%s", c, targetRef, diff)
				}
			})
		}
	}
}

func TestMovingServiceAlwaysHasAPreparedPod(t *testing.T) {
	blue, green := colored("blue", "10.0.0.1"), colored("green", "10.0.0.2")
	s, _ := fold(state{clocked: true}, most, mesh.SetWorkload{Workload: blue}, mesh.SetWorkload{Workload: green},
		listedService(ratings, "blue"), listAt(blue, 80))
	step := func(why string, seconds int, want string, updates ...mesh.Update) {
		t.Helper()
		s, _ = fold(s, most, updates...)
		for range seconds {
			s, _ = pass(s)
		}
		if got := trafficOf(&s.Snapshot, blue, green); got != want {
			t.Fatalf("%s: got %s, want %s", why, got, want)
		}
	}
	const both = ", served by [blue:80 green:80]"
	step("the selector moves", 0, "to [blue]"+both, listedService(ratings, "green"))
	step("the slice follows", handoverSeconds-1, "to [blue]"+both, listAt(green, 80))
	step("the handover ends", 1, "to [green]"+both)
	step("clients have caught up", lingers, "to [green], served by [green:80]")
	if s.transitions.Len() > 0 {
		t.Error("the transition is never forgotten")
	}
	step("the slice moves first", 0, "to [green]"+both, listAt(blue, 80))
	step("the replaced pod fails", 0, "to [blue]"+both, mesh.SetHealth{Name: green.Name})
	step("the new pod has the port already", 0, "to [green]"+both, mesh.SetHealth{Name: green.Name, Ready: true},
		listedService(mesh.ServiceName{Namespace: "shop", Name: "own"}, "green"), listAt(green, 80))
	step("back", handoverSeconds, "to [blue]"+both, listAt(blue, 80), setExport(ratings, &mesh.Export{}))
	step("the new pod has no slot", 0, "to [blue]"+both, listAt(green, 80))
}

func TestNodeLocalServiceUsesTerminatingEndpointsPerNode(t *testing.T) {
	service := mesh.Service{Name: ratings, Traits: &mesh.Traits{NodeLocal: true}}
	endpoints := []mesh.Listed{{Node: "a", Ready: true}, {Node: "a", Terminating: true}, {Node: "b", Terminating: true}}
	if got := readyOf(service, endpoints); got != 2 {
		t.Errorf("%d endpoints are used, want one on each node", got)
	}
}
