package mcs

import (
	"net/netip"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/runtime/schema"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/mesh"
)

func TestImportOmitsAnotherNamespacesPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address, labels := netip.MustParseAddr("10.0.0.1"), map[string]string{"app": "web"}
		service := &mesh.Service{Name: web, Selector: labels, Ports: webPorts, Listed: true, Traits: &mesh.Traits{Ports: declared}}
		entry := &mesh.Workload{Name: mesh.WorkloadName(web), Address: address, Labels: labels, Machine: true, Bare: true, Ready: true}
		pod := &mesh.Workload{Name: mesh.WorkloadName{Namespace: "private", Name: "db"}, Address: address}

		l := newLeaderLab(t)
		l.create(schema.GroupVersionKind{Group: mcsv1.GroupName, Version: "v1beta1", Kind: "ServiceExport"}, web)
		l.lead(export, mesh.SetWorkload{Workload: entry},
			mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: web.Namespace, Name: web.Name}, Value: service})
		l.expectEndpoints("east 10.0.0.1:8080 true")

		l.send(mesh.SetWorkload{Workload: pod})
		l.expectEndpoints()
		l.expectCondition("Ready", "Failed", mesh.CodeAddressOwned)

		l.send(mesh.DeleteWorkload{Name: pod.Name})
		l.expectEndpoints("east 10.0.0.1:8080 true")
		l.expectCondition("Ready", "Exported", "")
	})
}
