package draft

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Reference reads NAME, or KIND and NAME with a separator between them. It returns the kinds of routes that it can mean, in the
// order in which to look for one.
func Reference(text, separator string) (kinds []string, name string, err error) {
	kinds = append([]string{config.KindVirtualService}, config.RouteKinds()...)
	written, name, qualified := strings.Cut(text, separator)
	if !qualified {
		return kinds, text, nil
	}
	if kind, _ := config.KindNamed(written); slices.Contains(kinds, kind.Name) {
		return []string{kind.Name}, name, nil
	}
	return nil, "", usage("%q is not a kind of route; use one of %s", written, strings.Join(kinds, ", "))
}

// reference is a parent or a backend of a Gateway API route.
type reference struct {
	Kind, Namespace, Name string
	Weight                *uint32
}

func (r reference) host(namespace string) string {
	name := mesh.ServiceName{Namespace: cmp.Or(r.Namespace, namespace), Name: r.Name}
	if r.Kind == "ServiceImport" {
		return string(name.ClusterSetHost())
	}
	return string(name.LocalHost())
}

// key is [Destination.Backend].
func (r reference) key(namespace string) string {
	key := r.Name
	if r.Namespace != "" && r.Namespace != namespace {
		key += "." + r.Namespace
	}
	if r.Kind != "" && r.Kind != config.KindService {
		key = strings.ToLower(r.Kind) + "/" + key
	}
	return key
}

func (r reference) weight() uint64 {
	if r.Weight == nil {
		return 1
	}
	return uint64(*r.Weight)
}

type apiRoute struct {
	Spec struct {
		ParentRefs []reference
		Hostnames  []string
		Rules      []struct {
			Name        string
			Matches     []map[string]any
			BackendRefs []reference
		}
	}
}

// matchesAll reports whether a match is the CRD's default.
func matchesAll(match map[string]any) bool {
	path, _ := match["path"].(map[string]any)
	return len(match) == 0 || len(match) == 1 && path["value"] == "/" && (path["type"] == nil || path["type"] == "PathPrefix")
}

// apiRouteOf gives weights as percentages, because the API's are relative.
func apiRouteOf(o *adminpb.Object) (Route, error) {
	var object apiRoute
	if err := json.Unmarshal(o.GetJson(), &object); err != nil {
		return Route{}, fmt.Errorf("read %s: %w", Name(o), err)
	}
	out := Route{Destinations: []Destination{}}
	for _, p := range object.Spec.ParentRefs {
		if host := p.host(o.GetNamespace()); p.Kind != "" && p.Kind != config.KindGateway && !slices.Contains(out.Hosts, host) {
			out.Hosts = append(out.Hosts, host)
		}
	}
	if out.Hosts == nil { // it has only Gateways, which send to its backends
		out.Hosts = object.Spec.Hostnames
	}
	for i, r := range object.Spec.Rules {
		one, total := Destination{Route: strings.TrimSpace(fmt.Sprintf("rules[%d] %s", i, r.Name))}, uint64(0)
		if !slices.ContainsFunc(r.Matches, matchesAll) {
			one.Matches = len(r.Matches)
		}
		if len(r.BackendRefs) == 0 {
			out.Destinations = append(out.Destinations, one)
		}
		for _, b := range r.BackendRefs {
			total += b.weight()
		}
		for _, b := range r.BackendRefs {
			one.Host, one.Backend, one.Weight = b.host(o.GetNamespace()), b.key(o.GetNamespace()), new(uint32((100*b.weight()+total/2)/max(total, 1)))
			out.Destinations = append(out.Destinations, one)
		}
	}
	return out, nil
}

// weighBackends sets the weights of each rule that lists all the named backends. Its other backends get 0.
func weighBackends(o *adminpb.Object, weights map[string]uint32) ([]byte, error) {
	var object apiRoute
	var root map[string]any
	decoder := json.NewDecoder(bytes.NewReader(o.GetJson()))
	decoder.UseNumber() // all else stays as it was written
	if err := cmp.Or(json.Unmarshal(o.GetJson(), &object), decoder.Decode(&root)); err != nil {
		return nil, fmt.Errorf("read %s: %w", Name(o), err)
	}
	spec, _ := root["spec"].(map[string]any)
	rules, _ := spec["rules"].([]any)
	changed := false
	for i, r := range object.Spec.Rules[:min(len(rules), len(object.Spec.Rules))] {
		left := maps.Clone(weights)
		next := make([]uint32, len(r.BackendRefs))
		for j, b := range r.BackendRefs {
			next[j] = left[b.key(o.GetNamespace())]
			delete(left, b.key(o.GetNamespace()))
		}
		if len(left) > 0 {
			continue
		}
		written, _ := rules[i].(map[string]any)
		backends, _ := written["backendRefs"].([]any)
		for j, b := range backends[:min(len(backends), len(next))] {
			if backend, ok := b.(map[string]any); ok {
				backend["weight"], changed = next[j], true
			}
		}
	}
	if !changed {
		err := hint.Code(fmt.Errorf("no rule of %s has the backends %s", Name(o), strings.Join(slices.Sorted(maps.Keys(weights)), " and ")), config.CodeNoSubset)
		return nil, hint.Wrap(err, "name backends as SERVICE, SERVICE.NAMESPACE or serviceimport/NAME; add a new one to backendRefs first, with weight: 0")
	}
	return json.Marshal(root)
}
