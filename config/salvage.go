package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// salvageBudget limits the bytes that are compiled in the search for the valid parts of one object. Parts that are not reached
// within it are treated as invalid.
const salvageBudget = 16 * MaxObject

// salvage finds the valid restrictive parts of an invalid object.
type salvage struct {
	Object
	spec   any // decoded JSON, of any shape
	budget int
}

// lookup returns the value at a path of field names, in their JSON or protobuf spelling; nil if there is none.
func lookup(value any, path ...string) any {
	for _, name := range path {
		fields, _ := value.(map[string]any)
		if value = fields[name]; value != nil {
			continue
		}
		var snake strings.Builder
		for _, r := range name {
			if unicode.IsUpper(r) {
				snake.WriteByte('_')
			}
			snake.WriteRune(unicode.ToLower(r))
		}
		value = fields[snake.String()]
	}
	return value
}

// compile returns the object with another spec; nil if that is invalid too.
func (s *salvage) compile(spec map[string]any) *rule.Object {
	o := s.Object
	o.JSON, _ = json.Marshal(map[string]any{ // decoded JSON always encodes
		"apiVersion": kinds()[o.Kind].APIVersion(), "kind": o.Kind, "metadata": map[string]string{"name": o.Name, "namespace": o.Namespace}, "spec": spec,
	})
	s.budget -= len(o.JSON)
	it := decodeObject(o, &report{})
	if it == nil {
		return nil
	}
	out, _ := it.Value.(*rule.Object)
	return out
}

// keep sets into[key] to as much of value as leaves spec valid: all of it, or else its valid fields or list items. into is spec
// or a part of it.
func (s *salvage) keep(spec, into map[string]any, key string, value any) {
	valid := func(v any) bool {
		into[key] = v
		return s.budget > 0 && s.compile(spec) != nil
	}
	if valid(value) {
		return
	}
	switch value := value.(type) {
	case map[string]any:
		kept := map[string]any{}
		into[key] = kept
		for _, field := range slices.Sorted(maps.Keys(value)) {
			s.keep(spec, kept, field, value[field])
		}
		if len(kept) > 0 {
			return
		}
	case []any:
		var kept []any
		for _, item := range value {
			if valid(append(kept, item)) {
				kept = append(kept, item)
			}
		}
		if into[key] = kept; len(kept) > 0 {
			return
		}
	}
	delete(into, key)
}

// peerAuthentication keeps the STRICT modes. An unknown mode is treated as STRICT.
func (s *salvage) peerAuthentication() *rule.Object {
	strict := func(mtls any) bool {
		mode, _ := lookup(mtls, "mode").(string)
		return lookup(mtls, "mode") != nil && !slices.Contains([]string{"UNSET", "DISABLE", "PERMISSIVE"}, mode)
	}
	a := s.access()
	a.TLS = &rule.TLS{Ports: map[uint32]rule.Mode{}}
	if strict(lookup(s.spec, "mtls")) {
		a.TLS.Mode = rule.Strict
	}
	ports, _ := lookup(s.spec, "portLevelMtls").(map[string]any)
	for number, mtls := range ports {
		if port, err := strconv.ParseUint(number, 10, 16); err == nil && port != 0 && len(a.Labels) > 0 && strict(mtls) {
			a.TLS.Ports[uint32(port)] = rule.Strict
		}
	}
	if a.TLS.Mode == "" && len(a.TLS.Ports) == 0 {
		return nil
	}
	return &rule.Object{Name: s.ID(), Access: a}
}

// requestAuthentication keeps the valid JWT rules. An invalid rule gets keys that verify no token, so that its tokens are rejected
// and its output headers still cannot be forged. If no rule can be read at all, every request is denied.
func (s *salvage) requestAuthentication() (out *rule.Object, effect string) {
	only := func(r any) map[string]any { return map[string]any{"jwtRules": []any{r}} }
	written, _ := lookup(s.spec, "jwtRules").([]any)
	if slices.ContainsFunc(written, func(r any) bool { return lookup(r, "presence") != nil && lookup(r, "presence") != "OPTIONAL" }) {
		written = nil // without that field, the rule would admit requests that have no JWT
	}
	var rules []any
	for _, r := range written[:min(len(written), maxIssuers)] {
		if s.compile(only(r)) == nil {
			fields, _ := r.(map[string]any)
			rejecting := map[string]any{"issuer": "invalid", "jwks": rule.UnusableKeys}
			if issuer, _ := fields["issuer"].(string); issuer != "" {
				rejecting["issuer"] = issuer
			}
			for _, field := range slices.Sorted(maps.Keys(fields)) {
				if field != "issuer" && !strings.HasPrefix(field, "jwks") {
					s.keep(only(rejecting), rejecting, field, fields[field])
				}
			}
			r = rejecting
		}
		rules = append(rules, r)
	}
	if out = s.compile(map[string]any{"jwtRules": rules}); out == nil || len(rules) == 0 {
		return s.denyAll(false), "every request to the workloads that it selects is denied"
	}
	s.selectFor(out.Access)
	return out, "only its valid JWT rules apply, and JWTs for its invalid rules are rejected"
}

// sidecar keeps REGISTRY_ONLY and the valid egress hosts.
func (s *salvage) sidecar() *rule.Object {
	scope := &rule.Scope{Origin: rule.Origin{Object: s.ID()}, Since: s.Created, Labels: s.labels("workloadSelector", "labels")}
	policy, set := lookup(s.spec, "outboundTrafficPolicy").(map[string]any)
	if registryOnly := set && (policy["mode"] == nil || policy["mode"] == "REGISTRY_ONLY"); registryOnly {
		scope.Closed = &registryOnly
	}
	m := &maker{item: &item{Object: s.Object}, root: &yaml.Node{}, r: &report{}} // its findings were reported already
	listeners, _ := lookup(s.spec, "egress").([]any)
	for _, listener := range listeners {
		hosts, _ := lookup(listener, "hosts").([]any)
		for _, host := range hosts {
			if text, ok := host.(string); ok {
				m.scoped(scope, text)
			}
		}
	}
	listeners, _ = lookup(s.spec, "ingress").([]any)
	for _, listener := range listeners[:min(len(listeners), maxPorts)] {
		if port, err := strconv.ParseUint(fmt.Sprint(lookup(listener, "port", "number")), 10, 16); err == nil && lookup(listener, "tls") != nil {
			scope.Ingress = append(scope.Ingress, rule.Ingress{Port: mesh.Port{Number: uint32(port)}, TLS: true})
		}
	}
	if scope.Everything = len(scope.Shown)+len(scope.Hidden) == 0; scope.Everything && scope.Closed == nil && scope.Ingress == nil {
		return nil
	}
	return &rule.Object{Name: s.ID(), Scope: scope}
}

// meshSettings keeps every valid field: the root namespace and the providers decide which other policies are enforced.
func (s *salvage) meshSettings() *rule.Object {
	written, _ := s.spec.(map[string]any)
	// The most important fields come first, and providers before the fields that refer to them.
	rank := func(field string) int {
		return slices.IndexFunc([]string{"root", "outbound", "hostOwners", "extension", ""}, func(prefix string) bool { return strings.HasPrefix(field, prefix) })
	}
	spec := map[string]any{}
	for _, field := range slices.SortedFunc(maps.Keys(written), func(a, b string) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b)) }) {
		value := written[field]
		if field == "hostOwners" {
			value = validHostOwners(value)
		}
		if domains, _ := value.(map[string]any); field == "trustIstio" && len(domains) > 1 {
			continue // keeping a part would trust an arbitrary one of the CAs
		}
		s.keep(spec, spec, field, value)
	}
	if len(spec) == 0 {
		return nil
	}
	return s.compile(spec)
}
