package kube

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/mesh/health"
)

func TestPodSecurityCheckReportsTheCNIPlugin(t *testing.T) {
	for _, test := range []struct {
		daemonSet string // its status, or "" if it is missing
		status    health.Status
		message   string
	}{
		{`{"numberReady": 3, "desiredNumberScheduled": 3}`, health.OK, "ready on every node"},
		{`{"numberReady": 2, "desiredNumberScheduled": 3}`, health.Warn, "ready on 2 of 3 nodes"},
		{`{}`, health.Warn, "ready on 0 of 0 nodes"},
		{"", health.Fail, "DaemonSet agents/isthmus-cni is missing"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch {
			case strings.HasSuffix(r.URL.Path, "/mutatingwebhookconfigurations/"+WebhookName):
				io.WriteString(w, `{"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration", "metadata": {"annotations": {"isthmus.dev/cni-namespace": "agents"}}}`)
			case r.URL.Path == "/apis/apps/v1/namespaces/agents/daemonsets/isthmus-cni" && test.daemonSet != "":
				io.WriteString(w, `{"apiVersion": "apps/v1", "kind": "DaemonSet", "status": `+test.daemonSet+`}`)
			default:
				w.WriteHeader(http.StatusNotFound)
			}
		}))
		t.Cleanup(server.Close)
		client, err := newClient(&rest.Config{Host: server.URL})
		if err != nil {
			t.Fatal(err)
		}
		checks := client.Checks(t.Context())
		if !slices.ContainsFunc(checks, func(c health.Check) bool {
			return c.ID == "pod-security" && c.Status == test.status && strings.Contains(c.Message, test.message)
		}) {
			t.Errorf("DaemonSet %s: got %+v, want %s with %q", test.daemonSet, checks, test.status, test.message)
		}
	}
}
