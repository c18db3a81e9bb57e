package chart

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"isthmus.dev/isthmus/test/kit/golden"
)

// stringMaps are the names of the values that map strings to strings.
var stringMaps = []string{"annotations", "labels", "nodeSelector", "podAnnotations", "podLabels"}

// keywordsByName has the JSON Schema keywords of the values that mean the same wherever they occur.
const keywordsByName = `
logLevel: {pattern: "(?i)^(debug|info|warn|error)([+-][0-9]+)?$"}
replicas: {minimum: 0}
minReplicas: {minimum: 1}
maxReplicas: {minimum: 1}
minReadySeconds: {minimum: 0}
targetCPUUtilizationPercentage: {minimum: 1}
maxUnavailable: &share {type: [integer, string], minimum: 0, pattern: "^[0-9]+%?$"}
minAvailable: *share
nodePort: {minimum: 0, maximum: 65535}
type: {enum: [LoadBalancer, NodePort, ClusterIP]}
externalTrafficPolicy: {enum: [Local, Cluster]}
loadBalancerSourceRanges: {items: {type: string, pattern: "^[0-9a-fA-F.:]+/[0-9]+$"}}
env: &named {items: {type: object, required: [name]}}
volumes: *named
volumeMounts: {items: {type: object, required: [name, mountPath]}}
topologySpreadConstraints: {items: {type: object, required: [topologyKey]}}
tolerations:
  items: {type: object, additionalProperties: false, properties: {key: {}, operator: {}, value: {}, effect: {}, tolerationSeconds: {}}}
affinity: {additionalProperties: false, properties: {nodeAffinity: {}, podAffinity: {}, podAntiAffinity: {}}}
resources:
  additionalProperties: false
  properties:
    requests: &quantities {type: [object, "null"], additionalProperties: {type: [string, number, "null"], pattern: "^[+]?[0-9.]+([eE][+-]?[0-9]+|[numkMGTPE]|[KMGTPE]i)?$"}}
    limits: *quantities
    claims: {type: [array, "null"]}
`

// keywords returns the schema of a value as its default, its name and @schema declare it.
func (k *key) keywords(t *testing.T) map[string]any {
	t.Helper()
	schema := map[string]any{}
	types := map[string]string{"!!str": "string", "!!int": "integer", "!!float": "number", "!!bool": "boolean", "!!seq": "array", "!!map": "object"}
	if kind := types[k.fallback.Tag]; kind != "" {
		schema["type"] = kind
	}
	if slices.Contains(stringMaps, k.name) {
		schema["additionalProperties"] = map[string]any{"type": []any{"string", "integer", "boolean", "null"}}
	}
	maps.Copy(schema, decode[map[string]map[string]any](t, parseYAML(t, "keywordsByName", keywordsByName))[k.name])
	maps.Copy(schema, k.schema)
	if k.path == "profile" {
		schema["enum"] = []any{""}
		for _, name := range profiles(t) {
			schema["enum"] = append(schema["enum"].([]any), name)
		}
	}
	if schema["type"] == nil {
		t.Fatalf("values.yaml: %s has no default to take its type from: add @schema {type: ...}", k.path)
	}
	return schema
}

// jsonSchema returns the schema of a key. It also accepts the spellings that templates/zz_values.yaml converts.
func (k *key) jsonSchema(t *testing.T) map[string]any {
	t.Helper()
	if k.children != nil {
		properties := map[string]any{}
		for _, child := range k.children {
			properties[child.name] = child.jsonSchema(t)
		}
		return map[string]any{"description": k.description, "type": []any{"object", "null"}, "additionalProperties": false, "properties": properties}
	}
	schema := k.keywords(t)
	types, several := schema["type"].([]any)
	if !several {
		types = []any{schema["type"]}
	}
	switch schema["type"] {
	case "string":
		if schema["pattern"] == nil && schema["enum"] == nil { // an integer would bypass the pattern
			types = append(types, "integer")
		}
	case "integer":
		types, schema["pattern"] = append(types, "string"), "^[0-9]+$"
	case "boolean":
		types, schema["enum"] = append(types, "string"), []any{true, false, "true", "false"}
	}
	if types[0] == "array" || types[0] == "object" { // values files often have {} for an empty list, and the reverse
		return map[string]any{"description": k.description, "if": map[string]any{"$ref": "#/definitions/empty"}, "else": schema}
	}
	schema["description"], schema["type"] = k.description, append(types, "null")
	if allowed, ok := schema["enum"].([]any); ok {
		schema["enum"] = append(allowed, nil)
	}
	return schema
}

// TestValuesSchema checks values.schema.json against values.yaml.
func TestValuesSchema(t *testing.T) {
	schema := readValues(t).jsonSchema(t)
	schema["$schema"], schema["description"] = "http://json-schema.org/draft-07/schema#", regenerate
	schema["definitions"] = map[string]any{"empty": map[string]any{"enum": []any{nil, "", []any{}, map[string]any{}}}}
	schema["patternProperties"] = map[string]any{"^(x-|[._])": map[string]any{"description": "A place for YAML anchors. The chart ignores it."}}
	properties := schema["properties"].(map[string]any)
	properties["global"] = map[string]any{"description": "Helm passes it to every subchart. The chart ignores it."}
	properties["crds"].(map[string]any)["properties"].(map[string]any)["global"] = properties["global"] // crds is a subchart
	properties["enabled"] = map[string]any{"description": "For the condition of a parent chart. The chart ignores it."}

	var file bytes.Buffer
	encoder := json.NewEncoder(&file)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(schema); err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, "values.schema.json", file.Bytes())
}
