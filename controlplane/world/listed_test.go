package world

import (
	"net/netip"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// TestListed: endpoints that are told are those of a service, and nothing else; what is known of their pods is theirs.
func TestListed(t *testing.T) {
	name, ip := mesh.ServiceName{Namespace: "shop", Name: "web"}, netip.MustParseAddr
	service := func(selector map[string]string) mesh.Update {
		return mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: "web"}, Value: &mesh.Service{
			Name: name, Selector: selector, Address: ip("10.96.0.7"), Listed: true,
			Ports: []mesh.Port{{Name: "http", Number: 80, TargetPort: 8080}, {Name: "admin", Number: 81, TargetName: "admin"}},
		}}
	}
	pod := func(n string, address string, bare bool) mesh.Update {
		return mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "shop", Name: n}, Address: ip(address), ServiceAccount: n, Labels: map[string]string{"app": "web"},
			Ports: map[string]uint32{"admin": 9000}, Zone: "a", Ready: true, Bare: bare,
		}}
	}
	listed := func(n, address string, ready bool, http uint32) mesh.Listed {
		return mesh.Listed{Workload: mesh.WorkloadName{Namespace: "shop", Name: n}, Address: ip(address), Ports: map[string]uint32{"http": http, "admin": 9000}, Zone: "b", Ready: ready}
	}
	s := Folded{}.Apply(service(map[string]string{"app": "web"}), pod("one", "10.0.0.1", false), pod("two", "10.0.0.2", false), pod("bare", "10.0.0.3", true))
	if b := s.Snapshot().Backends.At(name); len(b.Instances) != 0 {
		t.Errorf("before any is told: %+v", b)
	}
	if got := s.Snapshot().VIP(name.LocalHost()); got != ip("10.96.0.7") {
		t.Errorf("its address is %v", got)
	}
	s = s.Apply(mesh.SetEndpoints{Service: name, Endpoints: []mesh.Listed{
		listed("one", "10.0.0.1", true, 8080), listed("two", "10.0.0.2", false, 8080), listed("", "192.0.2.1", true, 8081), listed("bare", "10.0.0.3", true, 8080),
	}})
	b := s.Snapshot().Backends.At(name)
	if len(b.Instances) != 4 || !b.Bare || len(b.Accounts) != 2 || len(b.Callable()) != 2 {
		t.Fatalf("%+v", b)
	}
	byName := map[string]*mesh.Workload{}
	for _, w := range b.Instances {
		byName[w.Name.Name] = w
	}
	if byName["one"] != s.Snapshot().Workloads.At(mesh.WorkloadName{Namespace: "shop", Name: "one"}) {
		t.Error("an endpoint that is as its pod is another copy of it")
	}
	two, outside := byName["two"], byName["192.0.2.1"]
	if two.Ready || two.Zone != "a" || two.TargetPort(mesh.Port{Name: "admin", TargetName: "admin"}) != 9000 {
		t.Errorf("one that ends: %+v", two)
	}
	if !outside.Bare || outside.Zone != "b" || outside.TargetPort(mesh.Port{Name: "http", TargetPort: 8080}) != 8081 {
		t.Errorf("one that is no pod: %+v", outside)
	}
	gone := s.Apply(mesh.DeleteWorkload{Name: mesh.WorkloadName{Namespace: "shop", Name: "bare"}}, mesh.DeleteWorkload{Name: mesh.WorkloadName{Namespace: "shop", Name: "two"}})
	if b := gone.Snapshot().Backends.At(name); len(b.Instances) != 2 {
		t.Errorf("with pods that have gone, before the endpoints have: %+v", b)
	}
	if b := gone.Apply(pod("two", "10.0.0.2", false)).Snapshot().Backends.At(name); len(b.Instances) != 3 {
		t.Errorf("with a pod that comes after its endpoint: %+v", b)
	}
	again := s.Apply(mesh.SetEndpoints{Service: name, Endpoints: []mesh.Listed{
		listed("one", "10.0.0.1", true, 8080), listed("two", "10.0.0.2", false, 8080), listed("", "192.0.2.1", true, 8081), listed("bare", "10.0.0.3", true, 8080),
	}})
	if again.Snapshot().Backends.At(name) != b {
		t.Error("the same endpoints, told again, are others")
	}

	s = s.Apply(service(nil))
	if b := s.Snapshot().Backends.At(name); len(b.Callable()) != 2 || len(b.Instances) != 4 {
		t.Errorf("without a selector: %+v", b)
	}
	s = s.Apply(mesh.SetEndpoints{Service: name}, mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: "web"}})
	if s.Snapshot().Backends.At(name) != nil || s.Snapshot().VIP(name.LocalHost()).IsValid() {
		t.Error("something is left of a service that is gone")
	}
}

func TestPodChangeBeforeItsSliceLeavesTheBackends(t *testing.T) {
	name, pod := mesh.ServiceName{Namespace: "shop", Name: "web"}, mesh.WorkloadName{Namespace: "shop", Name: "one"}
	address, labels := netip.MustParseAddr("10.0.0.1"), map[string]string{"app": "web"}
	slice := func(ready bool) mesh.Update {
		e := mesh.Listed{Workload: pod, Address: address, Ports: map[string]uint32{"http": 8080}, Ready: ready}
		return mesh.SetEndpoints{Service: name, Endpoints: []mesh.Listed{e}}
	}
	service := &mesh.Service{Name: name, Selector: labels, Listed: true, Ports: []mesh.Port{{Name: "http", Number: 80, TargetPort: 8080}}}
	ready := Folded{}.Apply(mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: "web"}, Value: service},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: pod, Address: address, Labels: labels, Ready: true}}, slice(true))

	failed := ready.Apply(mesh.SetHealth{Name: pod, Failed: true})
	if failed.Snapshot().Backends.At(name) != ready.Snapshot().Backends.At(name) {
		t.Error("the backends changed before the slice did")
	}
	if w := failed.Apply(slice(false)).Snapshot().Backends.At(name).Instances[0]; w.Ready || !w.Failed {
		t.Errorf("after the slice, the instance is %+v; want it unready and failed", w)
	}
}
