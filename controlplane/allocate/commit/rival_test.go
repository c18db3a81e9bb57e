package commit

import (
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
)

// TestHostKeepsItsAddressWhenARivalGoes: all ServiceEntries for a host share one virtual IP, which stays while any is left.
func TestHostKeepsItsAddressWhenARivalGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const host = "pay.example.com"
		entry := func(namespace string, since int64) mesh.SetObject {
			name := mesh.ObjectName{Kind: "ServiceEntry", Namespace: namespace, Name: "e"}
			return mesh.SetObject{Name: name, Value: []*mesh.Service{{Name: mesh.OutsideName(host), Outside: &mesh.Outside{Object: name, Since: since}}}}
		}
		o, _ := start(t, newRegistry(), entry("shop", 1))
		time.Sleep(time.Minute)
		want := o.Snapshot().VIP(host)
		for _, namespace := range []string{"a", "b", "c", "d"} { // the order in which changes are read depends on the names
			send(t, o, entry(namespace, 2))
			time.Sleep(time.Minute)
			send(t, o, mesh.SetObject{Name: entry(namespace, 2).Name})
			time.Sleep(allocate.Idle + time.Hour)
			if got := o.Snapshot().VIP(host); got != want || !want.IsValid() {
				t.Fatalf("virtual IP: got %s, want %s", got, want)
			}
		}
	})
}
