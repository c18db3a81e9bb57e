// Package redact removes the values that may be credentials from configuration that viewers see.
package redact

import (
	"bytes"
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
)

type object = map[string]any

const redacted = "(redacted)"

// sensitive matches the names of headers, query parameters and annotations that usually carry a credential.
var sensitive = regexp.MustCompile(`(?i)auth|cookie|token|secret|passw|credential|key|signature|session|jwt`)

// inline matches Envoy's fields for scripts and key sets.
var inline = regexp.MustCompile(`^inline_?(?i:code|string|bytes)$`)

// Value returns a text about the value of a header or query parameter, unless its name suggests a credential.
func Value(name, text string) string {
	if sensitive.MatchString(name) {
		return redacted
	}
	return text
}

// JSON returns a stored object without credentials, or nil if it is not valid JSON.
func JSON(stored []byte) []byte {
	var o object
	decoder := json.NewDecoder(bytes.NewReader(stored))
	decoder.UseNumber()
	if err := decoder.Decode(&o); err != nil {
		return nil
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
	out, _ := json.Marshal(o) // it was decoded from JSON
	return out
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
		condition, _ := v["key"].(string) // of an AuthorizationPolicy, or the name of a header in an EnvoyFilter
		header, isHeader := strings.CutPrefix(condition, "request.headers[")
		isHeader = isHeader || v["value"] != nil
		secretValues := sensitive.MatchString(name) || isHeader && sensitive.MatchString(header)
		byName := field == "set" || field == "add" || field == "headers" || field == "withoutHeaders" || field == "queryParams"
		for key, item := range v {
			switch text, _ := item.(string); {
			case key == "jwks", inline.MatchString(key), // they can hold a symmetric key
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
