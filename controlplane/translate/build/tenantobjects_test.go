package build

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/kindexample"
)

// anyAddress is one of those in shopAddresses. In a template, <a|b> draws one alternative.
const anyAddress = "<192.0.2.99|192.0.2.98|198.51.100.7|10.96.0.7|10.96.0.9|10.96.0.10|10.0.0.1|10.0.0.9|10.0.0.10>"

// tenantChoices are the parts that the templates in the kinds' example files share, as $name.
var tenantChoices = map[string]string{
	"anyAddress":  anyAddress,
	"anyExportTo": "<|exportTo: [.]|exportTo: [shop]|exportTo: ['*']|exportTo: [istio-system, bank]>",
	"anyMeshHost": "'<pay.example.com|other.example.com|web.shop.svc.cluster.local|*|*.example.com|" +
		"*.own.test|api.own.test|*.shop.svc.cluster.local>'",
	"anySiteHost": "'<www.example.com|*.example.com|*>'",
	"anySelector": "<|selector: {matchLabels: {app: x}}|selector: {matchLabels: {istio: ingressgateway}}>",
	"toAnyEntry":  "route: [{destination: {host: <pay|other>.example.com}}]",
	"anyParent": "parentRefs: [{<name: o0|name: base|namespace: shop, name: own|" +
		"group: '', kind: Service, namespace: shop, name: web>}]",
	"anyHostnames": "hostnames: [<|www.example.com|'*.example.com'>]",
	"toOwnService": "backendRefs: [{name: base, port: 80}]",
}

// tenantSpecs returns the templates by which a tenant's object competes for what namespace shop has declared.
func tenantSpecs(t kindexample.T, kind string) []string {
	t.Helper()
	file := kindexample.Of(t, kind)
	text := os.Expand(file.Text(t, kindexample.Tenant), func(name string) string {
		if tenantChoices[name] == "" {
			t.Fatalf("%s: tenantChoices has no $%s", file.Path, name)
		}
		return tenantChoices[name]
	})
	return strings.Split(strings.TrimSpace(text), "\n")
}

func TestEveryKindHasATenantGenerator(t *testing.T) {
	for _, kind := range config.Kinds() {
		tenantSpecs(t, kind.Name)
	}
}

var alternatives = regexp.MustCompile(`<[^>]*>`)

func fill(t *rapid.T, template string) string {
	return alternatives.ReplaceAllStringFunc(template, func(choice string) string {
		return rapid.SampledFrom(strings.Split(choice[1:len(choice)-1], "|")).Draw(t, "alternative")
	})
}

// anyKind draws from the registry, and more often the kinds that claim addresses and hosts.
func anyKind(t *rapid.T) string {
	if rapid.IntRange(0, 2).Draw(t, "claims") < 2 {
		return fill(t, "<ServiceEntry|WorkloadEntry|ServiceEntry|VirtualService|DestinationRule|Gateway|Sidecar>")
	}
	return rapid.SampledFrom(config.Kinds()).Draw(t, "kind").Name
}

// anyObject draws an object from tenantSpecs.
func anyObject(t *rapid.T, kind, id string, age int) mesh.SetObject {
	spec := fill(t, rapid.SampledFrom(tenantSpecs(t, kind)).Draw(t, "spec"))
	t.Logf("%s %s: %s", kind, id, spec)
	if kind == config.KindMeshSettings { // it is rejected in a tenant's namespace, but Kubernetes may store it anyway
		return compiled(kind, id, age, spec)
	}
	o := stored(t, kind, id, age, spec)
	if service, ok := o.Value.(*mesh.Service); ok {
		service.Headless = rapid.Bool().Draw(t, "headless")
	}
	return o
}

// delivered returns the update by which Kubernetes delivers an object or its deletion.
func delivered(o mesh.SetObject) mesh.Update {
	if o.Name.Kind != config.KindWorkloadEntry {
		return o
	}
	w, ok := o.Value.(*mesh.Workload)
	if !ok {
		return mesh.DeleteWorkload{Name: mesh.WorkloadName{Namespace: o.Name.Namespace, Name: o.Name.Name}}
	}
	w.Machine, w.Ready = true, true
	return mesh.SetWorkload{Workload: w}
}
