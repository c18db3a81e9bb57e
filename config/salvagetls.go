package config

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// destinationRule keeps the valid fields of a rule that demands TLS or sets a boundary, and returns nil for any other.
// If that loses a part of a demand for TLS, the host is closed: the rest could verify the server less strictly, or send plaintext.
func (s *salvage) destinationRule(stored map[string]any) (out *rule.Object, effect string) {
	demands := tlsDemands(s.spec)
	bounded := lookup(stored, "metadata", "annotations", mesh.BoundaryAnnotation) != nil
	if len(demands) == 0 && !bounded {
		return nil, ""
	}
	spec := map[string]any{}
	for _, field := range []string{"host", "exportTo", "workloadSelector", "subsets", "trafficPolicy"} {
		if written := lookup(s.spec, field); written != nil {
			s.keep(spec, spec, field, written)
		}
	}
	out = s.withBoundary(s.compile(spec), stored)
	if out == nil {
		return nil, ""
	}
	effect = "only its valid fields apply"
	if bounded {
		effect = "only its valid fields and the valid entries of its boundary apply"
	}
	if len(demands) == 0 {
		return out, effect
	}
	dropped := func(field string) bool { return lookup(s.spec, field) != nil && spec[field] == nil }
	if !bounded && (dropped("exportTo") || dropped("workloadSelector")) { // it must not reach clients for which it was not meant
		out.Policy.Audience, out.DefaultAudience = rule.Audience{s.Namespace}, false
	}
	// A wider selector would hand the rule's credential to more workloads.
	sameClients := reflect.DeepEqual(lookup(s.spec, "workloadSelector"), spec["workloadSelector"])
	if sameClients && reflect.DeepEqual(demands, tlsDemands(spec)) {
		return out, effect
	}
	closed := &rule.ClientTLS{Origin: rule.Origin{Object: s.ID(), Path: "spec", File: s.File}, Mode: rule.SimpleTLS, Unusable: true}
	setTLS(&out.Policy.Settings, closed)
	for i := range out.Policy.Subsets {
		setTLS(&out.Policy.Subsets[i].Settings, closed)
	}
	return out, "its TLS settings cannot be met, and connections to its host fail"
}

// tlsDemands returns the values of the fields named tls, at any depth, except those that mean plaintext. An unknown mode is a demand.
func tlsDemands(value any) (demands []any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			demands = append(demands, tlsDemands(item)...)
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			block, isBlock := value[name].(map[string]any)
			switch mode := block["mode"]; {
			case name == "labels" || name == "matchLabels" || name == "match_labels": // their keys are not fields
			case name != "tls":
				demands = append(demands, tlsDemands(value[name])...)
			case value[name] == nil, isBlock && (mode == nil || mode == "DISABLE" || mode == json.Number("0")):
			default:
				demands = append(demands, value[name])
			}
		}
	}
	return demands
}

// setTLS replaces the TLS of some settings, and that of their ports.
func setTLS(settings *rule.Settings, tls *rule.ClientTLS) {
	settings.TLS = tls
	if settings.Ports == nil {
		return
	}
	for number, port := range *settings.Ports {
		port.TLS = tls
		(*settings.Ports)[number] = port
	}
}
