package kube

import (
	"testing"

	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/mesh"
)

func TestInstalledClusterDomain(t *testing.T) {
	const controlPlane = "apps/v1 Deployment isthmus-system/isthmus-controlplane spec: {template: {spec: {containers: [{args: [--kubernetes, --cluster-domain=K8s.example.com.]}]}}}"
	for documents, want := range map[string]mesh.ClusterDomain{"": "", apiservertest.Documents(controlPlane): "k8s.example.com"} {
		if _, c := newInstallServer(t, documents); c.installedDomain(t.Context()) != want {
			t.Errorf("got %q, want %q", c.installedDomain(t.Context()), want)
		}
	}
}
