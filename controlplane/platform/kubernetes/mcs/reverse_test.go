package mcs

import (
	"strings"
	"testing"
	"testing/synctest"

	discoveryv1 "k8s.io/api/discovery/v1"

	"isthmus.dev/isthmus/mesh"
)

func TestExportGivesPodsNoSecondReverseName(t *testing.T) {
	for _, headless := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l, updates := newLeaderLab(t), localService(headless, 1)
			updates[1].(mesh.SetEndpoints).Endpoints[0].Hostname = "web-0"
			l.lead(append(updates, mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west"}})...)
			l.expectEndpoints("east 10.0.1.1:8080 true")
			s := l.slices.of(web)[0]
			service, hostname := s.Labels[discoveryv1.LabelServiceName], s.Endpoints[0].Hostname
			switch {
			case service == web.Name:
				t.Error("the import's slice adds endpoints to the user's Service")
			case hostname == nil && headless:
				t.Error("the pod has no clusterset name")
			case hostname != nil && !strings.EqualFold(service, web.Name):
				t.Errorf("headless %t: CoreDNS would return the PTR record %s.%s.shop.svc", headless, *hostname, service)
			}
		})
	}
}
