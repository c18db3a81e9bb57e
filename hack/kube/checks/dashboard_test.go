//go:build gateways

package checks

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// TestSharedDashboard signs in to the deployed dashboard with tokens of the real API server, whose RBAC decides what they show.
func TestSharedDashboard(t *testing.T) {
	const system = "isthmus-system"
	c := clusters[0]
	c.installed(t, "--set", "dashboard.enabled=true,controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false")
	own, other := c.namespace(t), c.namespace(t)
	for _, ns := range []string{own, other} {
		c.kubectl(t, "-n", ns, "create", "service", "clusterip", "web", "--tcp", "80")
	}
	c.kubectl(t, "-n", own, "create", "serviceaccount", "ann")
	c.kubectl(t, "-n", own, "create", "role", "reader", "--verb", "list", "--resource", "pods")
	c.kubectl(t, "-n", own, "create", "rolebinding", "ann", "--role", "reader", "--serviceaccount", own+":ann")
	token := func(flags ...string) string {
		return strings.TrimSpace(c.kubectl(t, append([]string{"-n", own, "create", "token", "ann"}, flags...)...))
	}
	c.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-dashboard", "--timeout", "2m")
	pod := c.kubectl(t, "-n", system, "get", "endpointslices", "-l", "kubernetes.io/service-name=isthmus-dashboard",
		"-o", "jsonpath={.items[0].endpoints[0].targetRef.name}")
	port := c.forward(t, system, strings.TrimSpace(pod), 8080)[8080]
	get := func(token, path string) (int, string) {
		address := fmt.Sprintf("http://127.0.0.1:%d/api/isthmus/v1/%s", port, path)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return response.StatusCode, string(text)
	}
	ann := token("--audience", "isthmus-dashboard")
	eventually(t, "the dashboard lists only the user's service", func() error {
		if code, text := get(ann, "services"); !strings.Contains(text, own) || strings.Contains(text, other) {
			return fmt.Errorf("status %d: %s", code, text)
		}
		return nil
	})
	for _, test := range []struct {
		why, token, path string
		want             int
	}{
		{"a token for the API server", token(), "service/" + own + "/web", http.StatusOK},
		{"another namespace", ann, "service/" + other + "/web", http.StatusForbidden},
		{"another audience", token("--audience", "vault"), "services", http.StatusUnauthorized},
		{"a forged token", ann[:len(ann)-20] + strings.Repeat("A", 20), "services", http.StatusUnauthorized},
	} {
		if code, text := get(test.token, test.path); code != test.want {
			t.Errorf("%s: status %d, want %d: %s", test.why, code, test.want, text)
		}
	}
	permissions := c.kubectl(t, "-n", system, "auth", "can-i", "--list", "--as", "system:serviceaccount:"+system+":isthmus-dashboard")
	for _, resource := range []string{"secrets", "serviceaccounts/token", "virtualservices"} {
		if strings.Contains(permissions, resource) {
			t.Errorf("the dashboard has access to %s:\n%s", resource, permissions)
		}
	}
}
