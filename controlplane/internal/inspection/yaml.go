package inspection

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/mesh"
)

const redacted = "(redacted)"

// sensitive matches the names of headers, query parameters and annotations that usually carry a credential.
var sensitive = regexp.MustCompile(`(?i)auth|cookie|token|secret|passw|credential|key|signature|session|jwt`)

// podYAML renders what the mesh uses of a pod. Its containers are omitted, because their environment can hold credentials.
func podYAML(w *mesh.Workload) (string, error) {
	spec, state := object{"serviceAccountName": w.ServiceAccount}, object{}
	if w.Node != "" {
		spec["nodeName"] = w.Node
	}
	if w.HostNetwork {
		spec["hostNetwork"] = true
	}
	if w.Address.IsValid() {
		state["podIP"] = w.Address.String()
	}
	out, err := yaml.Marshal(object{
		"apiVersion": "v1", "kind": kindPod, "spec": spec, "status": state,
		"metadata": object{"name": w.Name.Name, "namespace": w.Name.Namespace, "labels": w.Labels},
	})
	return string(out), err
}

// redactedYAML renders a stored object without values that may be credentials.
func redactedYAML(stored []byte) (string, error) {
	var o object
	decoder := json.NewDecoder(bytes.NewReader(stored))
	decoder.UseNumber()
	if err := decoder.Decode(&o); err != nil {
		return "", fmt.Errorf("decode the stored object: %w", err)
	}
	if metadata, ok := o["metadata"].(object); ok {
		delete(metadata, "managedFields")
		annotations, _ := metadata["annotations"].(object)
		for key, value := range annotations {
			// Tools keep copies of the whole object in annotations, as kubectl does.
			if text, _ := value.(string); sensitive.MatchString(key) || strings.HasPrefix(strings.TrimSpace(text), "{") {
				annotations[key] = redacted
			}
		}
	}
	redact(o["spec"], "")
	out, err := yaml.Marshal(o)
	return string(out), err
}

// redact replaces credentials in the value of a field.
func redact(value any, field string) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			redact(item, field)
		}
	case object:
		name, _ := v["name"].(string)     // of a header or query parameter in the Gateway API
		condition, _ := v["key"].(string) // of an AuthorizationPolicy
		header, isHeader := strings.CutPrefix(condition, "request.headers[")
		secretValues := sensitive.MatchString(name) || isHeader && sensitive.MatchString(header)
		byName := field == "set" || field == "add" || field == "headers" || field == "withoutHeaders" || field == "queryParams"
		for key, item := range v {
			switch text, _ := item.(string); {
			case key == "jwks", // it can hold a symmetric key
				byName && sensitive.MatchString(key),
				secretValues && (key == "value" || key == "values" || key == "notValues"):
				v[key] = redacted
			case key == "jwksUri":
				v[key] = withoutCredentials(text)
			default:
				redact(item, key)
			}
		}
	}
}

func withoutCredentials(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return redacted
	}
	if u.User = nil; u.RawQuery != "" {
		u.RawQuery = redacted
	}
	return u.String()
}
