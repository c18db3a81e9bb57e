package chart

import (
	"strings"
	"testing"
)

func TestRender(t *testing.T) {
	values := map[string]any{}
	if err := Set(values, "image.registry=example.org/mesh,injection.istioLabel=false"); err != nil {
		t.Fatal(err)
	}
	text, err := Render(Options{Version: "v1.2.3", Values: values})
	if err != nil {
		t.Fatal(err)
	}
	t.Log(string(text))
	for _, part := range []string{"image: example.org/mesh/controlplane:v1.2.3", "--proxy-image=example.org/mesh/proxy:v1.2.3", "kind: MutatingWebhookConfiguration"} {
		if !strings.Contains(string(text), part) {
			t.Errorf("%q is missing", part)
		}
	}
	if strings.Contains(string(text), "istio-injection, operator: In") {
		t.Error("Istio's label counts")
	}
}
