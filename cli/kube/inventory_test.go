package kube

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/internal/hint"
)

func ignoreOutcome(_, _ string) {}

func ignoreObject(string) {}

func TestInstallPruneAndUninstall(t *testing.T) {
	s, c := newInstallServer(t, "")
	base := []string{"v1 Namespace isthmus-system", "admissionregistration.k8s.io/v1 MutatingWebhookConfiguration hook", "apps/v1 Deployment isthmus-system/cp"}
	cni := []string{"apps/v1 DaemonSet kube-system/cni", "v1 ServiceAccount kube-system/account", "k8s.cni.cncf.io/v1 NetworkAttachmentDefinition default/attachment"}
	all, few := []byte(apiservertest.Documents(append(base, cni...)...)), []byte(apiservertest.Documents(base...))
	step := func(what string, err error, want string) {
		t.Helper()
		if got := s.History(); err != nil || want != "" && got != want {
			t.Fatalf("%s: %v\n got %s\nwant %s", what, err, got, want)
		}
	}
	step("install", c.Install(t.Context(), all, ignoreOutcome), "write isthmus-system; write isthmus-inventory; write account; write attachment; write cp; write cni; write hook")
	step("an upgrade that is interrupted before it prunes", c.Install(t.Context(), few, ignoreOutcome), "")
	step("its repetition", c.Install(t.Context(), few, ignoreOutcome), "")
	s.Objects()["/apis/k8s.cni.cncf.io/v1/namespaces/default/network-attachment-definitions/attachment"].SetManagedFields(nil)
	step("prune, which spares an object that another client recreated", c.Prune(t.Context(), few, ignoreObject), "delete cni; gone cni; delete account; gone account; write isthmus-inventory")
	step("install again", c.Install(t.Context(), all, ignoreOutcome), "")
	step("uninstall with documents that lack the plugin", c.Uninstall(t.Context(), append(few, few...), ignoreObject),
		"delete hook; gone hook; delete cni; delete cp; gone cni; gone cp; delete attachment; delete account; gone attachment; gone account; delete isthmus-inventory; gone isthmus-inventory")
}

func TestUninstallRemovesObjectsOfHelmRelease(t *testing.T) {
	var zipped bytes.Buffer
	writer := gzip.NewWriter(&zipped)
	_ = json.NewEncoder(writer).Encode(map[string]string{"manifest": apiservertest.Documents("apps/v1 Deployment ingress", "monitoring.coreos.com/v1 PodMonitor unserved")})
	writer.Close()
	encode := func(data string) string { return base64.StdEncoding.EncodeToString([]byte(data)) }
	s, c := newInstallServer(t, apiservertest.Documents(
		"apps/v1 Deployment isthmus-system/isthmus-controlplane metadata: annotations: {meta.helm.sh/release-name: mesh}",
		"apps/v1 Deployment isthmus-system/ingress",
		"v1 Secret isthmus-system/release metadata: labels: {owner: helm, name: mesh, status: deployed}; data: {release: "+encode(encode(zipped.String()))+"}"))
	if err, got := c.Uninstall(t.Context(), nil, ignoreObject), s.History(); err != nil || got != "delete ingress; gone ingress" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestAutoscalingKeepsReplicaCount(t *testing.T) {
	const live = `apps/v1 Deployment isthmus-system/gw metadata: managedFields: [{manager: isthmus-install, fieldsV1: {"f:spec": {"f:replicas": {}}}}]; spec: {replicas: 5}`
	for rendered, want := range map[string]string{"spec: {}": "write gw -handover; write gw", "spec: {replicas: 2}": "write gw"} {
		s, c := newInstallServer(t, apiservertest.Documents(live))
		if err, got := c.Apply(t.Context(), []byte(apiservertest.Documents("apps/v1 Deployment isthmus-system/gw "+rendered)), ignoreOutcome), s.History(); err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", rendered, got, err, want)
		}
	}
}

func TestUnservedKindFailsBeforeInstall(t *testing.T) {
	_, c := newInstallServer(t, "")
	all, _ := parse([]byte(apiservertest.Documents("monitoring.coreos.com/v1 PodMonitor isthmus-system/proxies")))
	if check, err := c.lookRights(t.Context(), all); err != nil || !strings.Contains(check.Message, "cannot install PodMonitor") || !strings.Contains(check.Hint, "CRD") {
		t.Errorf("got %+v, %v", check, err)
	}
}

func TestOnlyOptionalCRDsMayBeRejected(t *testing.T) {
	const crd = "apiextensions.k8s.io/v1 CustomResourceDefinition "
	documents := []byte(apiservertest.Documents(crd+"httproutes.gateway.networking.k8s.io", crd+"sidecars.networking.istio.io"))
	for _, test := range []struct{ group, check, history string }{
		{"gateway.networking.k8s.io", "warn", "write sidecars.networking.istio.io"},
		{"networking.istio.io", "fail", "write httproutes.gateway.networking.k8s.io"},
	} {
		s, c := newInstallServer(t, "")
		s.Admit = func(u *unstructured.Unstructured, _ bool) string {
			if strings.HasSuffix(u.GetName(), test.group) {
				return "reserved by the platform"
			}
			return ""
		}
		if checks, err := c.TryInstall(t.Context(), documents); err != nil || string(checks[0].Status) != test.check || s.History() != "" {
			t.Errorf("dry run without %s: got %+v, %v; want %s and no change", test.group, checks, err, test.check)
		}
		rejections, err := c.InstallCRDs(t.Context(), documents, ignoreOutcome)
		if got := s.History(); got != test.history || (len(rejections) == 1) != (test.check == "warn") || strings.Contains(hint.Of(err), "admission") != (test.check == "fail") {
			t.Errorf("without %s: got %s, %v, %v", test.group, got, rejections, err)
		}
	}
}

func TestSidecarsIncludeInjectedGateways(t *testing.T) {
	_, c := newInstallServer(t, apiservertest.Documents(
		"v1 Pod shop/a metadata: ownerReferences: [{kind: StatefulSet, name: db, controller: true}]; spec: {initContainers: [{name: isthmus-proxy}]}",
		"v1 Pod shop/b spec: {volumes: [{name: v, projected: {sources: [{serviceAccountToken: {audience: isthmus.dev}}]}}]}",
		"v1 Pod shop/c spec: {containers: [{name: istio-proxy}]}"))
	if pods, err := c.Sidecars(t.Context()); err != nil || len(pods) != 2 || pods[0].Owner != "db" || pods[1].Name != "b" {
		t.Errorf("got %+v, %v; want a and b", pods, err)
	}
}
