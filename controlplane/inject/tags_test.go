package inject

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func TestPinAppliesToEveryInjectedContainer(t *testing.T) {
	c := Config{Image: "registry.test/proxy:new"}
	if err := c.ReadSettings(`{"cni":true,"tags":{"shop":"old","bad":"a b"}}`); err != nil {
		t.Fatal(err)
	}
	const spec = `,"spec":{"containers":[{"name":"app"},{"name":"istio-proxy","image":"auto"}]}}`
	for annotation, images := range map[string]int{`"sidecar.istio.io/proxyImage":"own"`: 2, `"inject.istio.io/templates":"gateway"`: 1} {
		for namespace, tag := range map[string]string{"shop": "old", "other": "new", "bad": "new"} {
			r, unread := ReadPod([]byte(`{"metadata":{"annotations":{` + annotation + `}}` + spec))
			r.Namespace.Name = namespace
			d, undecided := c.Decide(r)
			text, err := json.Marshal(d)
			if err := errors.Join(unread, undecided, err); err != nil {
				t.Fatal(err)
			}
			if got := string(text); strings.Count(got, "/proxy:"+tag) != images || strings.Contains(got, "proxy.tags") != (namespace == "bad") {
				t.Errorf("%s in %s: want %d images with the tag %s, and a warning only of a bad row: %s", annotation, namespace, images, tag, got)
			}
		}
	}
}
