package draft

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Weigh changes the weights of one route. which is its name, its ID or its index. It may be empty if only one route can be meant.
//
// Each key of weights gets that percentage. The route's other destinations share the rest as before, or evenly if they had
// nothing. A VirtualService's route gains the destinations that it lacks.
func Weigh(old *adminpb.Object, which string, weights map[string]uint32) (Draft, error) {
	_, routes, err := RoutesOf(old)
	if err != nil {
		return Draft{}, err
	}
	rest := int64(100)
	for _, w := range weights {
		rest -= int64(w)
	}
	if rest < 0 {
		err := usage("the weights add up to %d, more than 100", 100-rest)
		return Draft{}, hint.Wrap(err, "weights are percentages; unlisted destinations share the remainder")
	}
	r, err := choose(old, routes, which, weights)
	if err != nil {
		return Draft{}, err
	}
	var root map[string]any
	decoder := json.NewDecoder(bytes.NewReader(old.GetJson()))
	decoder.UseNumber() // all else stays as it was written
	if err := decoder.Decode(&root); err != nil {
		return Draft{}, fmt.Errorf("read %s: %w", Name(old), err)
	}
	field := "route"
	if r.list == "rules" {
		field = "backendRefs"
	}
	route := objectAt(objectOf(root["spec"])[r.list], r.index)
	written, _ := route[field].([]any)
	if len(written) != len(r.Destinations) || slices.Contains(written, nil) {
		return Draft{}, fmt.Errorf("read %s: spec.%s.%s is malformed", Name(old), r.ID, field)
	}
	route[field] = r.reweigh(written, weights, uint32(rest))
	next, err := json.Marshal(root)
	return Draft{Old: old, Next: next, Route: r}, err
}

// choose returns the route that weights are meant for.
func choose(o *adminpb.Object, routes []Route, which string, weights map[string]uint32) (Route, error) {
	named := slices.DeleteFunc(slices.Clone(routes), func(r Route) bool { return which != "" && !r.isCalled(which) })
	if len(named) == 0 && which != "" {
		return Route{}, hint.Wrap(hint.Code(fmt.Errorf("%s has no route %q", Name(o), which), "no_such_object"), listing(routes))
	}
	fitting := slices.DeleteFunc(slices.Clone(named), func(r Route) bool { return !r.accepts(weights) })
	// A route with a match and one destination is no split: it pins testers to a version, for example.
	splits := slices.DeleteFunc(slices.Clone(fitting), func(r Route) bool { return r.Matches > 0 && len(r.Destinations) == 1 })
	if len(splits) > 0 {
		fitting = splits
	}
	keys := slices.Sorted(maps.Keys(weights))
	switch {
	case len(fitting) == 1:
		return fitting[0], nil
	case len(fitting) > 1:
		err := usage("%d routes of %s have these destinations, so nothing was changed", len(fitting), Name(o))
		return Route{}, hint.Wrap(err, listing(fitting))
	case len(routes) > 0 && routes[0].list == "rules":
		err := hint.Code(fmt.Errorf("no rule of %s has the backends %s", Name(o), strings.Join(keys, " and ")), "no_such_object")
		return Route{}, hint.Wrap(err, "add a new backend to backendRefs first, with weight: 0, or "+listing(routes))
	}
	err := hint.Code(fmt.Errorf("no route has a destination with one of the subsets %v", keys), "no_such_object")
	return Route{}, hint.Wrap(err, listing(routes))
}

// listing says how to name each of some routes.
func listing(routes []Route) string {
	var items []string
	for _, r := range routes {
		var weights []string
		for _, d := range r.Destinations {
			weights = append(weights, fmt.Sprint(d.Key, "=", d.Weight))
		}
		name := "'" + r.ID + "'"
		if mesh.IsLabel(r.Name) && !slices.ContainsFunc(routes, func(o Route) bool { return o.ID != r.ID && o.isCalled(r.Name) }) {
			name = r.Name
		}
		items = append(items, fmt.Sprintf("--route %s for %s (%s)", name, cmp.Or(r.Match, "all requests"), strings.Join(weights, ",")))
	}
	return "name one route: " + strings.Join(items, "; ")
}

func (r Route) isCalled(name string) bool {
	return name == r.ID || name == r.Name || name == strconv.Itoa(r.index)
}

func (r Route) find(key string) int {
	return slices.IndexFunc(r.Destinations, func(d Destination) bool { return d.Key == key })
}

// accepts reports whether the route has one of the keys, and can gain the others. A Gateway API backend cannot be added, because
// its port is unknown.
func (r Route) accepts(weights map[string]uint32) (some bool) {
	for key := range weights {
		if r.find(key) >= 0 {
			some = true
		} else if r.list == "rules" || r.find(key+"#1") >= 0 {
			return false
		}
	}
	return some
}

// reweigh returns the route's written destinations with new weights. Those that weights lacks share rest.
func (r Route) reweigh(written []any, weights map[string]uint32, rest uint32) []any {
	var others []Destination
	like := -1 // the model for a new destination
	for i, d := range r.Destinations {
		if _, listed := weights[d.Key]; !listed {
			others = append(others, d)
		} else if like < 0 || r.Destinations[like].Subset == "" && d.Subset != "" {
			like = i
		}
	}
	for _, key := range slices.Sorted(maps.Keys(weights)) {
		if r.find(key) >= 0 || weights[key] == 0 {
			continue
		}
		to, model := maps.Clone(objectOf(objectAt(written, like)["destination"])), r.Destinations[like]
		if model.Subset != "" {
			to["subset"] = key
		} else {
			to["host"] = key + strings.TrimPrefix(model.Host, firstLabel(model.Host))
		}
		written = append(written, map[string]any{"destination": to, "weight": weights[key]})
	}
	if len(written) == 1 && r.Destinations[0].Weight > 0 {
		return written // it gets everything, whatever its weight
	}
	all := Apportion(others, rest)
	maps.Copy(all, weights)
	for i, d := range r.Destinations {
		objectAt(written, i)["weight"] = all[d.Key]
	}
	return written
}

// Apportion divides total among destinations by their weights, or evenly if all are 0. The parts add up to total.
func Apportion(destinations []Destination, total uint32) map[string]uint32 {
	var sum, even uint64
	for _, d := range destinations {
		sum += uint64(d.Weight)
	}
	if sum == 0 {
		sum, even = uint64(len(destinations)), 1
	}
	parts := map[string]uint32{}
	var seen, given uint64
	for _, d := range destinations { // rounding the running sum loses nothing
		seen += uint64(d.Weight) + even
		due := (seen*uint64(total) + sum/2) / sum
		parts[d.Key], given = uint32(due-given), due
	}
	return parts
}

// objectOf returns a JSON object, or an empty one for any other value.
func objectOf(value any) map[string]any {
	if object, ok := value.(map[string]any); ok {
		return object
	}
	return map[string]any{}
}

func objectAt(list any, i int) map[string]any {
	if items, _ := list.([]any); i < len(items) {
		return objectOf(items[i])
	}
	return objectOf(nil)
}
