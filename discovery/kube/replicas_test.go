package kube

import (
	"testing"

	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
)

func TestSelectReplicas(t *testing.T) {
	const (
		labels  = "metadata: labels: {app.kubernetes.io/name: isthmus, app.kubernetes.io/component: controlplane"
		current = labels + `, isthmus.dev/serves-proxies: "true"}; `
		older   = labels + "}; "
	)
	for _, c := range []struct {
		why, pod, spec, writes string
		selected               bool
	}{
		{"a new Service", current, "{}", "write cp isthmus-controlplane", true},
		{"a pod of an older chart", older, "{}", "", false},
		{"a pod of an older chart after a rollback", older, `{selector: {isthmus.dev/serves-proxies: "true"}}`, "", false},
		{"the user's selector", current, "{selector: {app.kubernetes.io/component: controlplane}}", "", true},
	} {
		server, client := newServer(t, apiservertest.Documents("v1 Pod isthmus-system/a "+c.pod, "v1 Service isthmus-system/cp spec: "+c.spec))
		for range 2 {
			if selected, err := client.SelectReplicas(t.Context(), "cp", "a"); selected != c.selected || err != nil {
				t.Errorf("%s: got %v, %v; want %v", c.why, selected, err, c.selected)
			}
		}
		if got := server.History(); got != c.writes {
			t.Errorf("%s: requests %q, want %q", c.why, got, c.writes)
		}
	}
}

func TestMachineLeaderSliceIsDeleted(t *testing.T) {
	server, client := newServer(t, apiservertest.Documents("discovery.k8s.io/v1 EndpointSlice isthmus-system/isthmus-machines-leader"))
	for range 2 {
		if err := client.ForgetMachineLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := server.History(), "delete isthmus-machines-leader; gone isthmus-machines-leader"; got != want {
		t.Errorf("requests %q, want %q", got, want)
	}
}
