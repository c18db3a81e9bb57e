package checks

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// strict: Istio's own objects, as people have them, count as they are. Where clear text is refused, pods of a headless service are still
// called one by one, and nobody else calls them.
func strict(t *testing.T, c *cluster) {
	files, err := filepath.Glob("../../../test/e2e/testdata/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no objects of Istio's: %v", err)
	}
	for _, file := range files {
		c.kubectl(t, "apply", "-f", file)
		t.Cleanup(func() { c.kubectl(t, "delete", "--ignore-not-found", "-f", file) })
	}
	c.apply(t, "shop", `
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: NS}
spec: {mtls: {mode: STRICT}}
`)
	t.Cleanup(func() { c.kubectl(t, "-n", "shop", "delete", "peerauthentication", "default") })
	call := func(line string) (string, error) {
		return c.exec(t, spdyStreams, "shop", "tools/tools", "", "sh", "-c", line)
	}
	for line, want := range map[string]string{
		"curl -sSf -m 5 http://db-0.db:8080/": `"pod":"db-0"`, "curl -sSf -m 5 http://db-1.db:8080/": `"pod":"db-1"`,
		"nc -w 3 db-1.db 7000 </dev/null": `"pod":"db-1"`, "curl -sSf -m 5 http://reviews/": `"pod":"reviews-`,
	} {
		eventually(t, line, func() error {
			out, err := call(line)
			return wants(out, err, want)
		})
	}
	if out, err := call("curl -sSf -m 5 http://db-0.db:8080/"); !strings.Contains(out, "spiffe://east.mesh.example.com/ns/shop/sa/default") {
		t.Errorf("a pod of a headless service is not told who calls: %s %v", out, err)
	}
	ns := c.namespace(t) // its pods have no sidecar
	c.apply(t, ns, toolbox)
	c.ready(t, ns, "tools")
	for _, host := range []string{"db-0.db.shop:8080", "reviews.shop"} {
		eventually(t, "who has no sidecar is refused by "+host, func() error {
			out, err := c.exec(t, spdyStreams, ns, "tools", "", "curl", "-sSf", "-m", "3", "http://"+host+"/")
			if err == nil {
				return fmt.Errorf("it answers %s", out)
			}
			return nil
		})
	}
}
