package installation

import (
	"strings"
	"testing"
)

func TestNamespacesGetTheirImages(t *testing.T) {
	const repository = "registry.test:5000/mesh/proxy"
	digest := "sha256:" + strings.Repeat("a", 64)
	image, pins := ProxyPinsFromArgs([]string{"--proxy-image=" + repository + ":new@" + digest, `--injection={"tags":{
		"*":"old", "free":"", "own":"1.10", "both":"v1@` + digest + `", "digest":"` + digest + `",
		"number":1.1, "foreign":"other.test/proxy:1", "line":"a\n", "team-*":"x", "isthmus-system":"x"}}`})
	for namespace, want := range map[string]string{
		"shop": ":old", "free": ":new@" + digest, "own": ":1.10", "both": ":v1@" + digest, "digest": "@" + digest,
		"number": ":old", "foreign": ":old", "line": ":old", "team-a": ":old", "isthmus-system": ":new@" + digest,
	} {
		if got := pins.Image(image, namespace); got != repository+want {
			t.Errorf("%s: got %s, want %s", namespace, got, want)
		}
	}
	if got := pins.Problems(); len(got) != 5 {
		t.Errorf("got the problems %q, want 5", got)
	}
	for namespace, want := range map[string]bool{"shop": false, "own": false, "number": true, "": true} {
		if got := pins.Warning(namespace); (got != "") != want {
			t.Errorf("%q: got the warning %q, want one: %v", namespace, got, want)
		}
	}
	if !SatisfiesPin("mirror.test/proxy:old@"+digest, repository+":old") || SatisfiesPin(repository+":new", image) {
		t.Error("a mirror must satisfy a tag, and only a digest must satisfy a digest")
	}
}
