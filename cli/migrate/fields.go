package migrate

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/terminal"
)

// at returns the value at a path of field names, separated by dots; nil if there is none.
func at(value any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		object, _ := value.(fields)
		value = object[name]
	}
	return value
}

func text(value any, path string) string {
	s, _ := at(value, path).(string)
	return s
}

func list(value any, path string) []any {
	items, _ := at(value, path).([]any)
	return items
}

// with returns a copy of an object that has a value at a path.
func with(object fields, path string, value any) fields {
	out := fields{}
	maps.Copy(out, object)
	name, rest, nested := strings.Cut(path, ".")
	if out[name] = value; nested {
		inner, _ := object[name].(fields)
		out[name] = with(inner, rest, value)
	}
	return out
}

// merged overlays one meshConfig on another. Providers are merged by name, and aliases and serviceSettings add up.
func merged(base, over fields) fields {
	out := fields{}
	maps.Copy(out, base)
	for name, value := range over {
		if inner, ok := value.(fields); ok {
			below, _ := base[name].(fields)
			value = merged(below, inner)
		} else if items, ok := value.([]any); ok && (name == providersKey || name == aliasesKey || name == "serviceSettings") {
			value = joined(list(base, name), items)
		}
		if value != nil {
			out[name] = value
		}
	}
	return out
}

// joined appends the items of over to base. An item replaces one of base that is equal or has its name.
func joined(base, over []any) []any {
	out := slices.Clone(base)
	for _, item := range over {
		name := text(item, "name")
		same := func(other any) bool {
			return name != "" && text(other, "name") == name || reflect.DeepEqual(item, other)
		}
		if i := slices.IndexFunc(base, same); i >= 0 {
			out[i] = item
		} else {
			out = append(out, item)
		}
	}
	return out
}

// leaves returns the paths of the values that are not objects, in order.
func leaves(object fields, prefix string) (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if inner, _ := object[name].(fields); len(inner) > 0 {
			paths = append(paths, leaves(inner, prefix+name+".")...)
		} else {
			paths = append(paths, prefix+name)
		}
	}
	return paths
}

// depth returns the number of levels of nested objects. It does not enter lists, whose items are converted whole.
func depth(object fields) (n int) {
	for _, value := range object {
		inner, _ := value.(fields)
		n = max(n, 1+depth(inner))
	}
	return n
}

// texts and items convert between strings and a decoded list.
func texts(items []any) []string {
	return terminal.Map(items, func(item any) string { return fmt.Sprint(item) })
}

func items(texts []string) []any { return terminal.Map(texts, func(s string) any { return s }) }
