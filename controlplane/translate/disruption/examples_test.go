//go:build integration

package disruption_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/kindexample"
)

type object = map[string]any

// example is an entry of the section disruption.yaml in a kind's example file. It replaces the object of the same name in
// testdata/mesh.yaml.
//
// By default, no change that involves an example may close a connection. Exceptions are regular expressions for the losses:
// Adds when the example is applied, and Changes when it is reverted or one of its fields is added or removed.
// docs/reference/http.md lists the exceptions for users.
type example struct {
	About, Adds, Changes  string
	Kind, Name, Namespace string
	Annotations           map[string]string
	Spec, Policy          object
	// Keep is set if removing a field would make the object a different example, such as by widening its selector.
	Keep bool
}

func kindOf(name string) config.Kind {
	kind, _ := config.KindNamed(name)
	return kind
}

// decode compiles the example with a spec.
func (e example) decode(spec object) ([]config.Object, []mesh.Finding) {
	meta := object{"name": cmp.Or(e.Name, "example"), "namespace": cmp.Or(e.Namespace, "shop"), "annotations": e.Annotations}
	if e.Kind == config.KindMeshSettings {
		meta["name"], meta["namespace"] = "default", mesh.SystemNamespace
	}
	data, err := json.Marshal(object{"apiVersion": kindOf(e.Kind).APIVersion(), "kind": kindOf(e.Kind).Written(), "metadata": meta, "spec": spec})
	if err != nil {
		panic(err)
	}
	return config.Decode([]config.File{{Name: "example.json", Data: data}}, "shop")
}

func examples(t *testing.T) (out []example) {
	t.Helper()
	for _, kind := range config.Kinds() {
		var all []example
		kindexample.Of(t, kind.Name).Decode(t, kindexample.Disruption, &all)
		for _, e := range all {
			e.Kind = kind.Name
			if e.Policy == nil {
				out = append(out, e)
			} else {
				out = append(out, destinationRules(e)...)
			}
		}
	}
	return out
}

// destinationRules puts a traffic policy at every place that a DestinationRule has for one.
func destinationRules(e example) (out []example) {
	for host, port := range map[string]int{"web": 8080, "db": 5432} {
		policies := map[string]object{"host": e.Policy}
		atPort := maps.Clone(e.Policy)
		maps.DeleteFunc(atPort, func(field string, _ any) bool {
			return !slices.ContainsFunc(kindOf(config.KindDestinationRule).Fields(), func(path string) bool { return strings.Contains(path, "portLevelSettings."+field) })
		})
		if len(atPort) > 0 {
			atPort["port"] = object{"number": port}
			policies["port"] = object{"portLevelSettings": []any{atPort}}
		}
		for place, policy := range policies {
			add := func(about string, spec object, keep bool) {
				next := e
				next.About, next.Kind, next.Name, next.Spec, next.Keep = fmt.Sprintf("%s of %s for %s", e.About, host, about), config.KindDestinationRule, host, spec, keep
				spec["host"], spec["workloadSelector"] = host, object{"matchLabels": object{"version": "v1"}} // credentialName needs a selector
				if _, tls := e.Policy["tls"]; !tls {
					delete(spec, "workloadSelector")
				}
				out = append(out, next)
			}
			subsets := func(first object) []any {
				return []any{first, object{"name": "v2", "labels": object{"version": "v2"}}}
			}
			// The fields mean the same at every place, so one place is enough for removing each of them.
			add("the "+place, object{"trafficPolicy": policy, "subsets": subsets(object{"name": "v1", "labels": object{"version": "v1"}})}, place != "host")
			add("a subset's "+place, object{"subsets": subsets(object{"name": "v1", "labels": object{"version": "v1"}, "trafficPolicy": policy})}, true)
		}
	}
	return out
}

// withoutEachField yields the path of every field in a value, with a copy of the value that lacks the field.
func withoutEachField(path string, value any) iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		switch v := value.(type) {
		case object:
			for _, name := range slices.Sorted(maps.Keys(v)) {
				without := maps.Clone(v)
				if delete(without, name); !yield(path+"."+name, without) {
					return
				}
				for below, changed := range withoutEachField(path+"."+name, v[name]) {
					next := maps.Clone(v)
					if next[name] = changed; !yield(below, next) {
						return
					}
				}
			}
		case []any:
			for i := range v {
				for below, changed := range withoutEachField(path, v[i]) {
					next := slices.Clone(v)
					if next[i] = changed; !yield(below, next) {
						return
					}
				}
			}
		}
	}
}

// TestEverySupportedFieldHasAnExample keeps TestRuleChangesKeepFilterChains complete.
func TestEverySupportedFieldHasAnExample(t *testing.T) {
	used := map[string]bool{}
	for _, e := range examples(t) {
		used[e.Kind+" spec"] = true
		for path := range withoutEachField("spec", e.Spec) {
			used[e.Kind+" "+path] = true
			// The tables have no map keys.
			for _, field := range []string{"customTags", "tagOverrides", "portLevelMtls"} {
				if before, after, ok := strings.Cut(path, "."+field+"."); ok {
					_, rest, _ := strings.Cut(after, ".")
					used[e.Kind+" "+before+"."+field+"."+rest] = true
				}
			}
		}
	}
	for _, kind := range config.Kinds() {
		for _, path := range kind.Fields() {
			if used[kind.Name+" spec"] && !used[kind.Name+" "+strings.TrimSuffix(path, ".*")] {
				t.Errorf("%s: use %s in an entry of %s", kindexample.Of(t, kind.Name).Path, path, kindexample.Disruption)
			}
		}
	}
}
