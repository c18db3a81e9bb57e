package clientname

import (
	"strings"
	"testing"
)

func TestEverySpellingSelectsTheSamePods(t *testing.T) {
	all := []Instance{
		{Namespace: "shop", Pod: "web-v2-b", Workload: "web-v2", App: "web", Account: "front", Services: []string{"www"}},
		{Namespace: "shop", Pod: "web-v1-a", Workload: "web-v1", App: "web", Account: "front", Services: []string{"www"}},
		{Namespace: "shop", Pod: "vm.example", Workload: "vm", App: "vm", Account: "web"},
		{Namespace: "services", Pod: "api-1", Workload: "api", App: "api", Account: "api"},
	}
	for want, spellings := range map[string]string{
		"web-v1-a": "web-v1-a web-v1-a.shop shop/web-v1-a pod/web-v1-a web-v1 deploy/web-v1 Deployments/web-v1.shop web-v1.shop@east",
		"web-v1-a web-v2-b": "web web.shop shop/web@east www svc/www services/www www.shop.svc.cluster.local " +
			"www.shop.svc.clusterset.local front shop/front serviceaccount/front.shop",
		"vm.example": "vm.example vm.example.shop shop/vm.example serviceaccount/web",
		"api-1":      "services/api api.services east/services/api",
		"":           "api web.other other/web svc/web deploy/www",
	} {
		for text := range strings.FieldsSeq(spellings) {
			client, err := Parse(text, "shop")
			var pods []string
			for _, i := range Select(all, client.Names...) {
				pods = append(pods, i.Pod)
			}
			if got := strings.Join(pods, " "); got != want || err != nil {
				t.Errorf("%s selects %q (%v), want %q", text, got, err, want)
			}
		}
	}
}

func TestParseKinds(t *testing.T) {
	for text, want := range map[string]Kind{
		"outside": External, "203.0.113.9": External, "fd00::1": External, "-": Plaintext, "a@b": InMesh,
	} {
		if got, err := Parse(text, ""); got.Kind != want || err != nil {
			t.Errorf("%s: got kind %d (%v), want %d", text, got.Kind, err, want)
		}
	}
	for _, text := range []string{"", "/", "shop/", "/web", "web@", "@east", "a/b/c/d", "a/b/c@d", "a@b@c", "a b", "http://web"} {
		if _, err := Parse(text, "shop"); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
