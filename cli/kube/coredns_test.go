package kube

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/cli/kube/corefile"
	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	plainCorefile = ".:53 {\r\n  kubernetes cluster.local\r\n  reload\r\n}"
	k3sCorefile   = plainCorefile + "\r\nimport /etc/coredns/custom/*.server\r\n"
	nodeCache     = "apps/v1 DaemonSet kube-system/node-local-dns"
	webImport     = "multicluster.x-k8s.io/v1alpha1 ServiceImport shop/web metadata: labels: {isthmus.dev/import: web}; spec: {ips: [10.96.0.7]}"
)

func coreDNSObjects(tag, text string, more ...string) []string {
	return append(more, fmt.Sprintf("v1 ConfigMap kube-system/coredns data: {Corefile: %q}", text),
		`apps/v1 Deployment kube-system/coredns spec: {template: {spec: {serviceAccountName: dns, containers: [{image: "example.com:5000/coredns/coredns`+tag+`"}], `+
			"volumes: [{configMap: {name: coredns}}, {configMap: {name: coredns-custom}}]}}}")
}

// contents returns the data, subjects or rules of every object.
func contents(s *apiservertest.Server) map[string]string {
	all := map[string]string{}
	for _, u := range s.Objects() {
		all[nameOf(u)] = fmt.Sprint(dataOf(u), u.Object["subjects"], u.Object["rules"])
	}
	return all
}

func TestUnpatchDNSRestoresEverything(t *testing.T) {
	const custom = "v1 ConfigMap kube-system/coredns-custom "
	for _, c := range []struct {
		reason  string
		objects []string
		edited  string
	}{
		{"kubeadm", coreDNSObjects(":v1.12.2", plainCorefile), "coredns"},
		{"k3s", coreDNSObjects(":1.13.1", k3sCorefile), "coredns-custom"},
		{"an empty coredns-custom", coreDNSObjects(":v1.12.4-2@sha256:00", k3sCorefile, custom), "coredns-custom"},
		{"a used coredns-custom", coreDNSObjects(":v1.12.4", k3sCorefile, custom+"data: {a.server: '# mine'}"), "coredns-custom"},
		{"a node cache that forwards the zone", coreDNSObjects(":v1.12.4", plainCorefile, nodeCache,
			"v1 ConfigMap kube-system/node-local-dns data: {Corefile: 'clusterset.local:53 { forward . 10.96.0.10 }'}"), "coredns"},
	} {
		s, client := newInstallServer(t, apiservertest.Documents(c.objects...))
		before := contents(s)
		for range 2 {
			if err := client.PatchDNS(t.Context(), func(string, string) {}); err != nil {
				t.Fatalf("%s: %v", c.reason, err)
			}
		}
		after := contents(s)
		if got := fmt.Sprint(after); strings.Count(got, corefile.Begin) != 1 || !client.InspectDNS(t.Context()).Configured {
			t.Errorf("%s: want the zone once in %s", c.reason, got)
		}
		wantTexts(t, c.reason, after["ConfigMap kube-system/"+c.edited], "clusterset.local:53 {", "multicluster clusterset.local")
		wantTexts(t, c.reason, after["ClusterRoleBinding isthmus-coredns"]+after["ClusterRole isthmus-coredns"], "name:dns", "serviceimports")
		if left, err := client.UnpatchDNS(t.Context(), func(string) {}); left != nil || err != nil {
			t.Errorf("%s: %v, %v", c.reason, left, err)
		}
		if diff := cmp.Diff(before, contents(s)); diff != "" {
			t.Errorf("%s (-before +after):\n%s", c.reason, diff)
		}
	}
}

func TestPatchDNSLeavesOtherSetupsAlone(t *testing.T) {
	for _, c := range []struct {
		objects []string
		want    string // in the error and its hint
	}{
		{coreDNSObjects(":v1.11.3", plainCorefile+"\nclusterset.local {\n forward . 10.96.0.11\n}"), "<nil>"},
		{coreDNSObjects(":v1.12.2", k3sCorefile, "v1 ConfigMap kube-system/coredns-custom data: {a.server: 'clusterset.local { whoami }'}"), "<nil>"},
		{coreDNSObjects(":v1.12.1-eksbuild.2", plainCorefile), "upgrade CoreDNS to 1.12.2"},
		{coreDNSObjects("@sha256:00", plainCorefile), "cannot tell the version"},
		{coreDNSObjects(":v1.12.2", strings.Replace(plainCorefile, "reload", "# reload", 1)), "lacks the reload plugin"},
		{coreDNSObjects(":v1.12.2", ". {\n reload\n}"), "has the kubernetes plugin"},
		{coreDNSObjects(":v1.12.2", plainCorefile+"\n}"), "braces"},
		{coreDNSObjects(":v1.12.2", ""), "does not read its Corefile"},
		{coreDNSObjects(":v1.12.2", k3sCorefile, "v1 ConfigMap kube-system/coredns-custom metadata: labels: {addonmanager.kubernetes.io/mode: Reconcile}"), "add-on manager"},
		{coreDNSObjects(":v1.12.2", plainCorefile, nodeCache), "NodeLocal DNSCache"},
		{[]string{"apps/v1 Deployment kube-system/kube-dns"}, "stubDomains"},
		{[]string{"apps/v1 DaemonSet openshift-dns/dns-default"}, "dns.operator/default"},
		{[]string{joined}, "no Deployment kube-system/coredns"},
	} {
		s, client := newInstallServer(t, apiservertest.Documents(c.objects...))
		err := client.PatchDNS(t.Context(), func(string, string) {})
		wantTexts(t, "the error", fmt.Sprint(err, hint.Of(err)), c.want)
		wantTexts(t, c.want, client.InspectDNS(t.Context()).Manual, "multicluster clusterset.local", "kubectl create clusterrolebinding")
		left, err := client.UnpatchDNS(t.Context(), func(string) {})
		if changes := s.History(); changes != "" || left != nil || err != nil {
			t.Errorf("%s: changes %q; uninstall: %v, %v", c.want, changes, left, err)
		}
	}
}

func TestUnpatchDNSKeepsPermissionsOfUnmarkedZone(t *testing.T) {
	const role = "rbac.authorization.k8s.io/v1 ClusterRole isthmus-coredns metadata: labels: {app.kubernetes.io/managed-by: isthmus-install}"
	s, client := newInstallServer(t, apiservertest.Documents(coreDNSObjects(":v1.12.2", plainCorefile+"\nclusterset.local { kubernetes }", role)...))
	left, err := client.UnpatchDNS(t.Context(), func(string) {})
	if changes := s.History(); changes != "" || err != nil || !strings.Contains(hint.Of(left), "kubectl delete clusterrole") {
		t.Errorf("changes %q; %v, %v", changes, left, err)
	}
}

func TestPurgeDeletesOnlyOwnImports(t *testing.T) {
	s, client := newInstallServer(t, apiservertest.Documents(webImport, "multicluster.x-k8s.io/v1alpha1 ServiceImport shop/theirs"))
	err := client.Purge(t.Context(), func(string) {})
	if got := s.History(); got != "delete web; gone web" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestCheckResolvesImportWithoutSidecar(t *testing.T) {
	const failure = "isthmus-proxy: error: cannot resolve web.shop.svc.clusterset.local"
	for _, c := range []struct {
		reason  string
		objects []string
		code    int64
		message string
		want    string
	}{
		{"no imports", nil, 1, failure, ""},
		{"only a headless import", []string{strings.Replace(webImport, "10.96.0.7", "", 1)}, 1, failure, "ok clusterset-dns: not tried"},
		{"resolved", []string{webImport}, 0, "resolved", "ok clusterset-dns: in namespace shop, resolved"},
		{"an earlier image", []string{webImport}, 64, "isthmus-proxy: error: unknown flag: --resolve", "ok clusterset-dns: not tried"},
		{"no zone", coreDNSObjects(":v1.12.2", plainCorefile, webImport), 1, failure, "| add the zone to CoreDNS: isthmus upgrade --dns patch"},
		{"old CoreDNS", coreDNSObjects(":v1.11.3", plainCorefile, webImport), 1, failure, "| CoreDNS 1.11.3 cannot serve"},
		{"not loaded yet", coreDNSObjects(":v1.12.2", "clusterset.local { kubernetes }", webImport), 1, failure, "warn clusterset-dns"},
	} {
		s, client := newInstallServer(t, apiservertest.Documents(append(c.objects, injector, joined, shopNamespace)...))
		s.Admit = func(u *unstructured.Unstructured, dryRun bool) string {
			u.SetCreationTimestamp(metav1.Now()) // or the other canary deletes this one as abandoned
			if u.GetLabels()[labelInject] == "disabled" {
				wantTexts(t, c.reason, fmt.Sprint(u.Object), "--resolve=web.shop.svc.clusterset.local --expect=10.96.0.7", "proxy:1")
				ended := map[string]any{"terminated": map[string]any{"exitCode": c.code, "message": c.message}}
				u.Object["status"] = map[string]any{"containerStatuses": []any{map[string]any{"name": trialName, "state": ended}}}
			}
			return injecting("", "containerStatuses: [{name: isthmus-canary, state: {terminated: {exitCode: 0}}}]")(u, dryRun)
		}
		got := lines(client.TryInjection(t.Context(), "", true)...)
		if !strings.Contains(got, c.want) || strings.Contains(got, dnsCheck) != (c.want != "") || strings.Contains(got, "fail ") {
			t.Errorf("%s: want %q and no failure in:\n%s", c.reason, c.want, got)
		}
		if history := s.History(); strings.Count(history, "write ") != strings.Count(history, "delete ") {
			t.Errorf("%s: a pod is left: %s", c.reason, history)
		}
	}
}
