package kube

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/internal/hint"
)

func TestPendingExplainsWhy(t *testing.T) {
	const (
		deployment = "apps/v1 Deployment isthmus-system/gw spec: {replicas: 2}, status: "
		starting   = deployment + "{replicas: 2, updatedReplicas: 2, availableReplicas: 1}"
		pod        = "v1 Pod isthmus-system/p status: "
		event      = "v1 Event isthmus-system/e message: from an event"
		balancer   = "v1 Service isthmus-system/isthmus-gateway spec: {type: LoadBalancer}"
	)
	refused := func(message string) string {
		return deployment + `{conditions: [{type: ReplicaFailure, status: "True", message: ` + message + "}]}"
	}
	crashed := func(ended string) string {
		return pod + "{containerStatuses: [{name: c, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1, " + ended + "}}}]}"
	}
	for _, c := range []struct {
		objects []string
		want    string // in "REASON | HINT"; empty if nothing is pending
	}{
		{[]string{deployment + "{replicas: 2, updatedReplicas: 2, availableReplicas: 2}"}, ""},
		{[]string{deployment + "{replicas: 3, updatedReplicas: 1, availableReplicas: 2}"}, "0 of 2 pods are up to date and ready | "},
		{[]string{starting}, "1 of 2 pods"},
		{[]string{refused("insufficient quota to match these scopes")}, "resourceQuota.enabled=true"},
		{[]string{refused("exceeded quota")}, "its pods are rejected: exceeded quota | raise the ResourceQuota"},
		{[]string{starting, pod + `{conditions: [{type: PodScheduled, status: "False", message: no CPU}]}`}, "pod p cannot be scheduled: no CPU | add capacity"},
		{[]string{starting, pod + "{containerStatuses: [{image: i, state: {waiting: {reason: ImagePullBackOff}}}]}"}, "cannot pull image i: ImagePullBackOff | check image.registry"},
		{[]string{starting, crashed(`message: "isthmus-proxy: error: no key\nisthmus-proxy: hint: add one"`)}, "failed in container c: no key | add one"},
		{[]string{starting, crashed(`message: "isthmus-controlplane: error: unknown flag: --x"`)}, "image.tag"},
		{[]string{starting, crashed("reason: OOMKilled")}, "out of memory"},
		{[]string{starting, pod + "{}", event}, "pod p is not ready: from an event"},
		{[]string{"apps/v1 DaemonSet isthmus-system/cni status: {desiredNumberScheduled: 2}", event}, "its pods are rejected: from an event"},
		{[]string{"apps/v1 DaemonSet kube-system/cni status: {desiredNumberScheduled: 1, currentNumberScheduled: 1, updatedNumberScheduled: 1, numberAvailable: 1}"}, ""},
		{[]string{balancer, event}, "no address yet: from an event | "},
		{[]string{balancer + ", status: {loadBalancer: {ingress: [{hostname: a.example.com}]}}"}, ""},
		{[]string{"v1 Service isthmus-system/isthmus-gateway metadata: annotations: {isthmus.dev/addresses: a}; spec: {type: LoadBalancer}"}, ""},
	} {
		documents := apiservertest.Documents(c.objects...)
		_, client := newInstallServer(t, documents)
		pending, err := client.Pending(t.Context(), []byte(documents))
		got := ""
		for _, p := range pending {
			got += p.Reason + " | " + p.Hint
		}
		if err != nil || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q:\n got %q, %v\nwant %q", c.objects, got, err, c.want)
		}
	}
}

func TestCommandsExplainRejectedControlPlane(t *testing.T) {
	_, c := newInstallServer(t, apiservertest.Documents(`apps/v1 Deployment isthmus-system/isthmus-controlplane status: {conditions: [{type: ReplicaFailure, status: "True", message: exceeded quota}]}`))
	if _, why, err := c.leader(t.Context()); err != nil || !strings.Contains(fmt.Sprint(why), "exceeded quota") || !strings.Contains(hint.Of(why), "ResourceQuota") {
		t.Errorf("got %v, %v", why, err)
	}
}

func TestCommandsTellScaledDownFromNotInstalled(t *testing.T) {
	const deployment = "apps/v1 Deployment isthmus-system/isthmus-controlplane "
	for object, want := range map[string]string{
		deployment + "spec: {replicas: 0}":      "scaled to 0",
		deployment + "spec: {replicas: 2}":      "no pods yet",
		"apps/v1 Deployment isthmus-system/gw ": "not installed",
	} {
		_, c := newInstallServer(t, apiservertest.Documents(object))
		if _, why, err := c.leader(t.Context()); err != nil || !strings.Contains(fmt.Sprint(why), want) {
			t.Errorf("%s: got %v, %v; want %q", object, why, err, want)
		}
	}
}

func TestPortForwardFallsBackToSPDY(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost { // a role with only create pods/portforward
			http.Error(w, "forbidden", http.StatusForbidden)
			return
		}
		if _, err := httpstream.Handshake(r, w, []string{"portforward.k8s.io"}); err != nil {
			return
		}
		if conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, httpstream.NoOpNewStreamHandler); conn != nil {
			<-conn.CloseChan()
		}
	}))
	defer server.Close()
	api, err := apiserver.New(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := newClient(api).DialPod(t.Context(), "isthmus-system", "leader", registry.AdminPort)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestKubeconfigWithOIDCProvider(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config")
	err := os.WriteFile(file, []byte(`
current-context: east
contexts: [{name: east, context: {cluster: east, user: me}}]
clusters: [{name: east, cluster: {server: "https://127.0.0.1:1"}}]
users: [{name: me, user: {auth-provider: {name: oidc, config: {idp-issuer-url: "https://127.0.0.1:1", client-id: kubectl}}}}]
`), 0o600)
	if err == nil {
		_, err = Open(apiserver.Config{Kubeconfig: file})
	}
	if err != nil {
		t.Error(err)
	}
}
