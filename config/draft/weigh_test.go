package draft

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
)

func TestWeigh(t *testing.T) {
	// routes gives a VirtualService; a route is "subset weight, …", a subset of "-" is none.
	routes := func(all ...string) []byte {
		var out []string
		for _, r := range all {
			var destinations []string
			r, testers := strings.CutPrefix(r, "testers: ")
			for _, d := range strings.Split(r, ",") {
				var subset string
				weight := 0
				if _, err := fmt.Sscan(d, &subset, &weight); err != nil {
					t.Fatal(err)
				}
				destinations = append(destinations, fmt.Sprintf(`{"destination":{"host":"reviews","subset":%q,"port":{"number":8080}},"weight":%d}`, strings.Trim(subset, "-"), weight))
			}
			match := ""
			if testers {
				match = `"match":[{"headers":{"x-tester":{}}}],`
			}
			out = append(out, `{`+match+`"route":[`+strings.Join(destinations, ",")+`],"timeout":"10s"}`)
		}
		return []byte(`{"kind":"VirtualService","spec":{"hosts":["reviews"],"http":[` + strings.Join(out, ",") + `]}}`)
	}
	for _, c := range []struct {
		why     string
		object  []byte
		weights map[string]uint32
		want    []byte
		err     string
	}{
		{"all that there are", routes("v1 90, v2 10"), map[string]uint32{"v1": 50, "v2": 50}, routes("v1 50, v2 50"), ""},
		{"the others share the rest as before", routes("v1 60, v2 20, v3 20"), map[string]uint32{"v3": 50}, routes("v1 38, v2 12, v3 50"), ""},
		{"or evenly if they had nothing", routes("v1 100, v2 0, - 0"), map[string]uint32{"v1": 50}, routes("v1 50, v2 25, - 25"), ""},
		{"routes for some requests, and to others, stay", routes("testers: v2 0", "v1 90, v2 10", "v3 50, v4 50"), map[string]uint32{"v1": 10, "v2": 90},
			routes("testers: v2 0", "v1 10, v2 90", "v3 50, v4 50"), ""},
		{"a canary goes on after testers", routes("testers: v2 0", "v1 0"), map[string]uint32{"v1": 90, "v2": 10}, routes("testers: v2 0", "v1 90, v2 10"), ""},
		{"all requests match something", routes("testers: v1 0"), map[string]uint32{"v1": 90, "v2": 10}, routes("testers: v1 90, v2 10"), ""},
		{"a canary begins", routes("v1 0"), map[string]uint32{"v1": 90, "v2": 10}, routes("v1 90, v2 10"), ""},
		{"an unused subset stays out", routes("v1 90, v2 10"), map[string]uint32{"v1": 50, "v2": 50, "v3": 0}, routes("v1 50, v2 50"), ""},
		{"a pinned split", routes("testers: v1 100, v2 0", "v1 90, v2 10"), map[string]uint32{"v1": 50, "v2": 50}, nil, "2 routes of"},
		{"a split, and a route that could start one", routes("testers: v1 90, v2 10", "v1 0"), map[string]uint32{"v1": 100},
			nil, "2 routes of"},
		{"a subset that repeats", routes("v1 50, v1 50"), map[string]uint32{"v1#1": 30, "v1#2": 70}, routes("v1 30, v1 70"), ""},
		{"more than all", routes("v1 0"), map[string]uint32{"v1": 90, "v2": 20}, nil, "the weights add up to 110"},
		{"as large as can be", routes("v1 0"), map[string]uint32{"v1": 1<<32 - 1, "v2": 101}, nil, "more than 100"},
		{"nowhere", routes("v1 0"), map[string]uint32{"v7": 90}, nil, "no route has a destination with one of the subsets [v7]"},
		{"no object", []byte(`[]`), map[string]uint32{"v7": 90}, nil, "read VirtualService"},
		{"nothing in it", []byte(`{"spec":{"http":[null,{"route":[null,{"destination":null}]}]}}`), map[string]uint32{"v7": 90}, nil, "no route has"},
	} {
		d, err := Weigh(&adminpb.Object{Kind: "VirtualService", Json: c.object}, "", c.weights)
		got := d.Next
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: %v, want %q", c.why, err, c.err)
			}
			continue
		}
		var g, w any
		if err != nil || json.Unmarshal(got, &g) != nil || json.Unmarshal(c.want, &w) != nil || fmt.Sprint(g) != fmt.Sprint(w) {
			t.Errorf("%s: %s (%v, %s), want %s", c.why, got, err, hint.Of(err), c.want)
		}
	}
}
