package install_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/kubelist"
)

// listingPlatform lists objects over HTTP, with the client that the CLI uses.
type listingPlatform struct {
	*platform
	api kubelist.Client
}

func (p listingPlatform) List(ctx context.Context, resource string, visit func(string, []byte)) error {
	return p.api.List(ctx, resource, visit)
}

// serveLists has two pages of pods, policies only in an older API version, and forbids listing Sidecars.
func serveLists(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch r.URL.Path + r.URL.Query().Get("continue") {
	case "/api/v1/pods":
		fmt.Fprint(w, `{"kind": "PodList", "metadata": {"continue": "2"}, "items": [{"metadata": {"name": "edited",
			"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "traffic.sidecar.istio.io/"}}}]}`)
	case "/api/v1/pods2":
		fmt.Fprint(w, `{"kind": "PodList", "items": [{"metadata": {"namespace": "shop", "name": "web",
			"annotations": {"traffic.sidecar.istio.io/includeInboundPorts": "80"}}}]}`)
	case "/apis/security.istio.io/v1beta1/authorizationpolicies":
		fmt.Fprint(w, `{"kind": "AuthorizationPolicyList", "items": [
			{"metadata": {"namespace": "istio-system", "name": "deny"}, "spec": {}},
			{"metadata": {"namespace": "shop", "name": "external"}, "spec": {"action": "CUSTOM"}}]}`)
	case "/apis/networking.istio.io/v1/sidecars":
		w.WriteHeader(http.StatusForbidden)
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// dryRun runs upgrade --dry-run, and fails the test if that changes the cluster.
func (p *platform) dryRun(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(serveLists))
	defer server.Close()
	kubeconfig := filepath.Join(t.TempDir(), "config")
	text := "current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: %q}}]"
	if err := os.WriteFile(kubeconfig, fmt.Appendf(nil, text, server.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	api, err := kubelist.Open(command.Kubernetes{Kubeconfig: kubeconfig})
	if err != nil {
		t.Fatal(err)
	}
	args, before := append([]string{"upgrade", "--dry-run"}, args...), len(p.applied)
	stdout, stderr, code = run(t, listingPlatform{p, api}, args...)
	if len(p.applied) != before || p.pruned || p.patched {
		t.Errorf("isthmus %q changed the cluster", args)
	}
	return stdout, stderr, code
}

func TestDryRunNamesTheChangesThatApply(t *testing.T) {
	for _, helmRelease := range []string{"", "mesh"} {
		p := installedAs(t, "v0.8.0")
		p.release = helmRelease
		out, errs, code := p.dryRun(t, "--dns", "patch")
		if code != 0 {
			t.Fatalf("exit %d: %s", code, errs)
		}
		for _, want := range []string{
			"Unreleased: Do first\n- ",
			"\n  check: AuthorizationPolicy istio-system/deny, AuthorizationPolicy shop/external\n",
		} {
			if !strings.Contains(out, want) {
				t.Errorf("the output lacks %q:\n%s", want, out)
			}
		}
		for _, unwanted := range []string{"An invalid stored DestinationRule", "\n0.8.0: "} {
			if strings.Contains(out, unwanted) {
				t.Errorf("the output has %q:\n%s", unwanted, out)
			}
		}
	}
}

func TestDryRunStartsAfterTheInstalledVersion(t *testing.T) {
	for label, want := range map[string]string{
		"v0.7.0-159-g972b4f14": "0.8.0", "v0.8.0-4-g0123abcd-dirty": "0.8.0", "source": "0.8.0", "v0.9.0": "0.9.0",
	} {
		out, errs, code := installedAs(t, label).dryRun(t, "-o", "json")
		var preview struct{ From string }
		err := json.Unmarshal([]byte(out), &preview)
		if code != 0 || err != nil || preview.From != want {
			t.Errorf("%s: exit %d, %v: %s%s\nwant only changes after %s", label, code, err, out, errs, want)
		}
	}
}

func TestDryRunFailsWhereTheUpgradeWould(t *testing.T) {
	unprepared := installedAs(t, "v0.8.0")
	unprepared.checks = []*adminpb.Check{{Status: "fail", Message: "too old"}}
	for _, test := range []struct {
		cluster *platform
		args    []string
		want    string
	}{
		{&platform{}, nil, "nothing to upgrade"},
		{installedAs(t, "v0.8.0"), []string{"--set", "gatway.replicas=1"}, "gatway"},
		{unprepared, nil, "too old"},
	} {
		if _, errs, code := test.cluster.dryRun(t, test.args...); code == 0 || !strings.Contains(errs, test.want) {
			t.Errorf("got exit %d and %q, want an error with %q", code, errs, test.want)
		}
	}
}
