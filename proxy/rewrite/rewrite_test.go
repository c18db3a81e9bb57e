package rewrite

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/xds"
)

func resource(name, content string) xds.Resource { return xds.Encoded(name, "test", []byte(content)) }

// steps do what a route's content says, and keep the names of the results in live.
func steps(live map[string]bool) []Step {
	obey := func(c *Call, r xds.Resource) xds.Resource {
		switch verb, other, _ := strings.Cut(string(r.Body.Value), " "); verb {
		case "has":
			return resource(r.Name, fmt.Sprint(c.Has(xds.ClusterType, other)))
		case "add":
			c.Add(resource(r.Name+"+"+other, "has "+other))
			return r
		case "drop":
			return xds.Resource{}
		}
		return r
	}
	note := func(_ *Call, r xds.Resource) xds.Resource {
		live[r.Name] = true
		return r
	}
	forget := func(typeURL, name string) {
		if typeURL == xds.RouteType {
			delete(live, name)
		}
	}
	return []Step{{Each: Funcs{xds.RouteType: obey}}, {Each: Funcs{xds.RouteType: obey}}, {Each: Funcs{xds.RouteType: note}, Forget: forget}}
}

func TestIncrementalResultEqualsScratch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		oneOf := func(all ...string) string { return rapid.SampledFrom(all).Draw(t, "choice") }
		live, state := map[string]bool{}, xds.State{}
		d := New(steps(live)...)
		for range 60 {
			typeURL, name := oneOf(xds.RouteType, xds.ClusterType), oneOf("a", "b", "c")
			if verb := oneOf("keep", "has", "add", "drop", "delete"); verb == "delete" {
				state = state.Apply(typeURL, nil, []string{name})
			} else {
				state = state.Apply(typeURL, []xds.Resource{resource(name, verb+" "+oneOf("a", "b"))}, nil)
			}
			if oneOf("publish", "wait") == "wait" {
				continue
			}
			wantLive := map[string]bool{}
			stale, left := xds.Diff(d.Apply(state), New(steps(wantLive)...).Apply(state), xds.RouteType)
			if len(stale)+len(left) > 0 || !maps.Equal(live, wantLive) {
				t.Fatalf("%q are stale, and %q are left over; a step knows %v, want %v", stale, left, live, wantLive)
			}
		}
		if out := d.Apply(xds.State{}); !out.Empty() || len(d.traces)+len(d.readers) > 0 {
			t.Errorf("without resources, the driver retains %q, %v and %v", out.Types(), d.traces, d.readers)
		}
	})
}
