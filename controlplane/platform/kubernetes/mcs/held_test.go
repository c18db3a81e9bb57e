package mcs

import (
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
)

func TestReturningImportHasItsIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, withdrawn := newLeaderLab(t), exporting("west", 1, 0)
		l.lead(fromWest())
		ip := l.imports.get(web).Spec.IPs[0]
		for range 2 { // each withdrawal has a whole day
			l.send(withdrawn)
			held := l.services.get(web.Derived())
			l.expectEndpoints()
			if l.imports.get(web) != nil || held == nil || len(held.OwnerReferences) > 0 {
				t.Fatalf("after the withdrawal, the import is %v and its Service %v", l.imports.get(web), held)
			}
			time.Sleep(allocate.Held - time.Hour)
			l.lead(withdrawn)
			l.send(fromWest())
			if len(l.endpoints()) != 1 {
				t.Fatalf("the import has the endpoints %q", l.endpoints())
			}
			service := l.services.get(web.Derived())
			got := l.imports.get(web).Spec.IPs[0]
			if got != ip || len(service.Annotations) > 0 || !metav1.IsControlledBy(service, l.imports.get(web)) {
				t.Fatalf("the import had %s, and has %s and the Service %+v", ip, got, service.ObjectMeta)
			}
		}
		l.must(l.services.remove(t.Context(), l.services.get(web.Derived())))
		l.send()
		if l.imports.get(web).Spec.IPs[0] != ip {
			t.Errorf("the import had %s before its Service was deleted, and has %s", ip, l.imports.get(web).Spec.IPs)
		}
		l.send(withdrawn)
		time.Sleep(allocate.Held / 2)
		l.lead(withdrawn)
		time.Sleep(allocate.Held / 2)
		l.send()
		if l.services.get(web.Derived()) != nil {
			t.Error("the Service is held for more than a day")
		}
	})
}

func TestHeldIPsCountTowardsTheShare(t *testing.T) {
	defer func(size int32) { watch.DefaultChanSize = size }(watch.DefaultChanSize)
	watch.DefaultChanSize = 1000 // the fake client panics when a watcher falls behind
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		_, err := l.api.Resource(serviceCIDRs).Create(t.Context(), new(serviceCIDR("10.96.0.0/25")), metav1.CreateOptions{})
		l.must(err)
		l.trust.Members = append(l.trust.Members, reachable("north"))
		l.lead(exporting("west", 1, 100), exporting("north", 1, 1))
		share, none := len(l.services.names())-1, exporting("north", 1, 0)
		l.send(none)
		l.send(exporting("west", 1, 0))
		l.lead(exporting("west", 200, 299), none)
		working := 0
		for _, name := range l.imports.names() {
			working += len(l.imports.get(name).Spec.IPs)
		}
		if got := len(l.services.names()); got != share+1 || working != share {
			t.Errorf("west has a share of %d; %d imports have an IP, and there are %d Services", share, working, got)
		}
		if l.services.get(mesh.ServiceName{Namespace: "shop", Name: "north-1"}.Derived()) == nil {
			t.Error("west has taken the IP that was held for north")
		}
	})
}
