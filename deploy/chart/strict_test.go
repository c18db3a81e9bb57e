package chart

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/engine"
)

// settings are values by their paths, such as cni.enabled.
type settings map[string]any

func (s settings) with(more settings) settings {
	out := maps.Clone(s)
	maps.Copy(out, more)
	return out
}

// strictChart renders the chart and parses the result as Flux does, which rejects a key that occurs twice.
type strictChart struct {
	t      *testing.T
	chart  *chartv2.Chart
	parsed map[string]bool // texts of files
}

// accepts reports whether the templates accept some settings, and fails the test if their output is not strict YAML.
func (c *strictChart) accepts(s settings) bool {
	c.t.Helper()
	values := map[string]any{}
	for name, value := range s {
		for _, step := range slices.Backward(strings.Split(name, ".")) {
			value = map[string]any{step: value}
		}
		Merge(values, value.(map[string]any))
	}
	release := common.ReleaseOptions{Name: "isthmus", Namespace: Namespace, IsInstall: true}
	all, err := util.ToRenderValuesWithSchemaValidation(c.chart, values, release, common.DefaultCapabilities, true)
	if err != nil {
		c.t.Fatal(err)
	}
	rendered, err := engine.Render(c.chart, all)
	for name, text := range rendered {
		if path.Ext(name) != ".yaml" || c.parsed[text] {
			continue
		}
		c.parsed[text] = true
		for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
			if err := decoder.Decode(new(any)); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				c.t.Fatalf("%s: %v\nvalues: %v", name, err, s)
			}
		}
	}
	return err == nil
}

// extend adds as many settings as the templates accept, and returns the others. Up to three may depend on each other.
func (c *strictChart) extend(base, more settings) (rejected []string) {
	try := func(names ...string) bool {
		some := settings{}
		for _, name := range names {
			some[name] = more[name]
		}
		if !c.accepts(base.with(some)) {
			return false
		}
		maps.Copy(base, some)
		rejected = slices.DeleteFunc(slices.Clone(rejected), func(name string) bool { return some[name] != nil })
		return true
	}
	rejected = slices.Sorted(maps.Keys(more))
	var bisect func(names []string)
	bisect = func(names []string) {
		if len(names) > 0 && !try(names...) && len(names) > 1 {
			bisect(names[:len(names)/2])
			bisect(names[len(names)/2:])
		}
	}
	bisect(rejected)
	var combine func(chosen, rest []string, size int) bool
	combine = func(chosen, rest []string, size int) bool {
		if size == 0 {
			return try(chosen...)
		}
		return slices.ContainsFunc(rest, func(name string) bool {
			return combine(append(slices.Clone(chosen), name), rest[slices.Index(rest, name)+1:], size-1)
		})
	}
	for size := 1; size <= 3; size++ {
		if combine(nil, rejected, size) {
			size = 0
		}
	}
	return rejected
}

// sampleOf returns a value for a key that is empty by default, or nil.
func sampleOf(k *key) any {
	switch items, _ := k.schema["items"].(map[string]any); {
	case k.path == "profile" || k.schema["enum"] != nil || len(k.fallback.Content) > 0:
		return nil
	case k.fallback.Kind == yaml.MappingNode:
		return map[string]any{"a": map[string]any{}}
	case k.fallback.Kind == yaml.SequenceNode && strings.Contains(fmt.Sprint(items["type"]), "string"):
		return []any{"a"}
	case k.fallback.Kind == yaml.SequenceNode:
		return []any{map[string]any{"name": "a", "port": 81}}
	case k.fallback.Tag == "!!str" && k.fallback.Value == "":
		return "1h" // a name or a duration
	case k.fallback.Tag == "!!null" && k.schema["type"] != "boolean":
		return 2
	}
	return nil
}

// TestEveryProfileAndSwitchRendersStrictYAML takes its cases from values.yaml and from the directory of profiles.
func TestEveryProfileAndSwitchRendersStrictYAML(t *testing.T) {
	chart, err := load()
	if err != nil {
		t.Fatal(err)
	}
	withCRDs := chart.Templates
	chart.Templates = slices.DeleteFunc(slices.Clone(withCRDs), func(f *common.File) bool { return f.Name == crdTemplate })
	c := &strictChart{t, chart, map[string]bool{}}

	on, off, defaults, choices := settings{}, settings{}, settings{}, map[string][]any{}
	var samples []settings
	for _, group := range readValues(t).children {
		samples = append(samples, settings{})
		for _, k := range group.values() {
			if k.fallback.Tag == "!!bool" || k.schema["type"] == "boolean" {
				on[k.path], off[k.path], choices[k.path] = true, false, []any{true, false}
			} else if enum, ok := k.schema["enum"].([]any); ok {
				choices[k.path] = enum
			} else if sample := sampleOf(k); sample != nil {
				samples[len(samples)-1][k.path] = sample
			} else if k.fallback != k.written {
				defaults[k.path] = decode[any](t, k.fallback)
			}
		}
	}
	// Samples are added with the switches on, because a template ignores the values of a feature that is off.
	full, excluded := settings{}, settings{}
	c.extend(full, on)
	for _, group := range samples {
		for _, name := range c.extend(full, group) {
			excluded[name] = group[name]
		}
	}
	if needy := c.extend(full, on); len(needy) > 0 {
		t.Fatalf("cannot turn on %v", needy)
	}
	t.Logf("values that exclude others: %v", slices.Sorted(maps.Keys(excluded)))

	for name, values := range choices {
		for _, value := range values {
			if value == full[name] {
				continue // rendered above
			}
			one := settings{name: value}
			enables := func(other string) bool { return c.accepts(one.with(settings{other: excluded[other]})) }
			if !c.accepts(full.with(one)) && !c.accepts(one) && !slices.ContainsFunc(slices.Sorted(maps.Keys(excluded)), enables) {
				t.Errorf("no case renders %v", one)
			}
		}
	}
	profiles, _ := filepath.Glob("files/profiles/*.yaml")
	for _, file := range append(profiles, "") {
		profile := settings{"profile": strings.TrimSuffix(strings.TrimPrefix(file, "files/profiles/"), ".yaml")}
		// A profile's Service type can contradict the samples for load balancers.
		withAll := c.accepts(full.with(profile)) || c.accepts(full.with(profile).with(defaults))
		if !c.accepts(profile) || !c.accepts(off.with(profile)) || !withAll {
			t.Errorf("%v does not render with the defaults, and with all switches off and on", profile)
		}
	}
	chart.Templates = withCRDs
	if !c.accepts(full) {
		t.Error("the CRDs do not render")
	}
}
