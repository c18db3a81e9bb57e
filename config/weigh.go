package config

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
)

// Codes of errors of [Weigh].
const (
	CodeWeights  = "usage"          // they cannot be parts of 100
	CodeNoSubset = "no_such_object" // no destination has the subset
)

// Weigh rewrites the weights of a VirtualService (JSON): each subset of weights gets its part of 100, and the other destinations of
// the same route share the rest as they did before, or evenly if they had nothing. A subset that is not there yet is added to
// the route for all requests and, where no route has it, to those with matches. A route with none of the subsets stays as it
// is, and so does one with a match and one destination: it is for testers, say. A destination without a subset goes by the
// name of its Service.
func Weigh(object []byte, weights map[string]uint32) ([]byte, error) {
	if err := sound(weights); err != nil {
		return nil, err
	}
	var root map[string]any
	decoder := json.NewDecoder(bytes.NewReader(object))
	decoder.UseNumber() // all else stays as it was written
	if err := decoder.Decode(&root); err != nil {
		return nil, fmt.Errorf("read a VirtualService: %w", err)
	}
	routes := weighed(root, weights)
	met := map[string]bool{}
	for _, r := range routes {
		for _, d := range items(r["route"]) {
			met[subsetOf(d)] = true
		}
	}
	if len(routes) == 0 {
		err := hint.Code(fmt.Errorf("no route has a destination with one of the subsets %v", slices.Sorted(maps.Keys(weights))), CodeNoSubset)
		return nil, hint.Wrap(err, "to see the destinations, run: isthmus route get NAME")
	}
	for _, r := range routes {
		destinations := items(r["route"])
		for _, subset := range slices.Sorted(maps.Keys(weights)) {
			has := slices.ContainsFunc(destinations, func(d any) bool { return subsetOf(d) == subset })
			if !has && (!met[subset] || len(items(r["match"])) == 0) {
				destinations = append(destinations, beside(destinations, weights, subset))
			}
		}
		if r["route"] = destinations; len(destinations) > 1 {
			reweigh(destinations, weights)
		}
	}
	out, err := json.Marshal(root)
	if err != nil {
		return nil, fmt.Errorf("write a VirtualService: %w", err)
	}
	return out, nil
}

func sound(weights map[string]uint32) error {
	sum := uint64(0)
	for _, w := range weights {
		sum += uint64(w)
	}
	if sum > 100 {
		err := hint.Code(fmt.Errorf("the weights add up to %d, more than 100", sum), CodeWeights)
		return hint.Wrap(err, "weights are percentages; unlisted destinations share the remainder")
	}
	return nil
}

// weighed are the routes that have a destination with one of the subsets.
func weighed(root map[string]any, weights map[string]uint32) []map[string]any {
	spec, _ := root["spec"].(map[string]any)
	var out []map[string]any
	for _, kind := range []string{"http", "tls", "tcp"} {
		for _, r := range items(spec[kind]) {
			route, _ := r.(map[string]any)
			if slices.ContainsFunc(items(route["route"]), func(d any) bool { _, ok := weights[subsetOf(d)]; return ok }) {
				out = append(out, route)
			}
		}
	}
	return out
}

// beside is a destination like the first that is named, but for its subset.
func beside(destinations []any, weights map[string]uint32, subset string) map[string]any {
	i := slices.IndexFunc(destinations, func(d any) bool { _, ok := weights[subsetOf(d)]; return ok })
	like, _ := destinations[i].(map[string]any)
	to, _ := like["destination"].(map[string]any)
	to = maps.Clone(to)
	if name, _ := to["subset"].(string); name != "" {
		to["subset"] = subset
	} else {
		host, _ := to["host"].(string)
		to["host"] = subset + strings.TrimPrefix(host, subsetOf(like))
	}
	return map[string]any{"destination": to}
}

func reweigh(destinations []any, weights map[string]uint32) {
	fixed, others, rest := 0.0, 0.0, 0
	for _, d := range destinations {
		if w, ok := weights[subsetOf(d)]; ok {
			fixed += float64(w)
		} else {
			others += weightOf(d)
			rest++
		}
	}
	for _, d := range destinations {
		to, _ := d.(map[string]any)
		if w, ok := weights[subsetOf(d)]; ok {
			to["weight"] = w
		} else if others > 0 {
			to["weight"] = math.Round((100 - fixed) * weightOf(d) / others)
		} else {
			to["weight"] = math.Round((100 - fixed) / float64(rest))
		}
	}
}

func items(value any) []any { l, _ := value.([]any); return l }

func subsetOf(destination any) string {
	d, _ := destination.(map[string]any)
	to, _ := d["destination"].(map[string]any)
	subset, _ := to["subset"].(string)
	host, _ := to["host"].(string)
	service, _, _ := strings.Cut(host, ".")
	return cmp.Or(subset, service)
}

func weightOf(destination any) float64 {
	d, _ := destination.(map[string]any)
	n, _ := d["weight"].(json.Number)
	w, _ := n.Float64()
	return w
}
