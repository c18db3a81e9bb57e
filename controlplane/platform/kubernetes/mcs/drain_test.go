package mcs

import (
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/api/meta"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
)

// kube-proxy uses an endpoint that is not ready but serving only if none is ready.
func TestDrainSendsClientsWithoutSidecarToTheEdge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, drainedWest := newLeaderLab(t), fromWest().(mesh.SetRemote)
		drainedWest.Catalogue.Drained = true
		l.lead(append(localService(false, 1), fromWest())...)
		l.expectEndpoints("east 10.0.1.1:8080 true", "west 10.0.0.9:20000 false")
		l.send(mesh.SetDrained{Drained: true})
		l.expectEndpoints("east 10.0.1.1:8080 false", "west 10.0.0.9:20000 true")
		for _, s := range l.slices.of(web) {
			if !*s.Endpoints[0].Conditions.Serving {
				t.Errorf("the endpoint of %s is not even a last resort", s.Name)
			}
		}
		l.send(drainedWest)
		l.expectEndpoints("east 10.0.1.1:8080 true", "west 10.0.0.9:20000 false")
		l.send(fromWest(), mesh.SetDrained{})
		l.expectEndpoints("east 10.0.1.1:8080 true", "west 10.0.0.9:20000 false")
		l.send(mesh.SetObject{Name: export.Name, Value: &mesh.Export{Drained: true}})
		l.expectEndpoints("east 10.0.1.1:8080 false", "west 10.0.0.9:20000 true")
	})
}

func TestClientsWithoutSidecarAreNotDrainedIntoAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, denying := newLeaderLab(t), fromWest().(mesh.SetRemote)
		denying.Catalogue.Services[web].Admission = (&admission.Summary{Guards: []admission.Guard{{Allow: "shop/nobody"}}}).Encode()
		l.lead(append(localService(false, 1), denying, mesh.SetDrained{Drained: true})...)
		l.expectEndpoints("east 10.0.1.1:8080 true", "west 10.0.0.9:20000 false")
		l.send(fromWest())
		l.expectEndpoints("east 10.0.1.1:8080 false", "west 10.0.0.9:20000 true")

		name := mesh.ObjectName{Kind: "DestinationRule", Namespace: web.Namespace, Name: "boundary"}
		policy := &rule.Policy{Origin: rule.Origin{Object: name}, Host: web.LocalHost()}
		policy.Boundary = &mesh.Boundary{By: "the test", Clusters: []string{"east"}}
		l.send(mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Policy: policy}})
		l.expectEndpoints("east 10.0.1.1:8080 true")
	})
}

func TestExportStatusNamesAPolicyGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, strict := newLeaderLab(t), fromWest().(mesh.SetRemote)
		strict.Catalogue.Services[web].Admission = (&admission.Summary{Guards: []admission.Guard{{Allow: "shop/nobody"}}}).Encode()
		l.lead(append(localService(false, 1), strict)...)
		l.create(l.exports.kind, web)
		l.send()
		l.expectCondition("PoliciesDiffer", "UnrestrictedExporter", "restricted in west by shop/nobody but not in east")
		l.send(fromWest())
		if stale := meta.FindStatusCondition(l.exports.get(web).Status.Conditions, "PoliciesDiffer"); stale != nil {
			t.Errorf("the condition outlasts the policy: %+v", stale)
		}
	})
}
