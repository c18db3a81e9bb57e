package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sort"
	"strings"
)

// This file reads values from decoded JSON that has no Go type. A missing or mistyped value reads as empty.

// DecodeJSON decodes and keeps numbers as they were written.
func DecodeJSON(raw []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	return decoder.Decode(into)
}

// JSONField walks down maps; nil where there is nothing.
func JSONField(value any, path ...string) any {
	for _, key := range path {
		m, ok := value.(map[string]any)
		if !ok {
			return nil
		}
		value = m[key]
	}
	return value
}

// JSONText returns the scalar at path as a string, or "" if there is none.
func JSONText(value any, path ...string) string {
	switch v := JSONField(value, path...).(type) {
	case nil, map[string]any, []any:
		return ""
	default:
		return fmt.Sprint(v)
	}
}

// JSONList returns the array at path, or nil if there is none.
func JSONList(value any, path ...string) []any {
	items, _ := JSONField(value, path...).([]any)
	return items
}

// JSONTexts joins with commas the scalars at path in each of values.
func JSONTexts(values []any, path ...string) string {
	var all []string
	for _, value := range values {
		all = append(all, JSONText(value, path...))
	}
	return strings.Join(all, ",")
}

// JSONPairs prints a map of texts as a selector: "app=reviews,version=v1".
func JSONPairs(value any, path ...string) string {
	m, _ := JSONField(value, path...).(map[string]any)
	var all []string
	for key, value := range m {
		all = append(all, key+"="+JSONText(value))
	}
	sort.Strings(all)
	return strings.Join(all, ",")
}
