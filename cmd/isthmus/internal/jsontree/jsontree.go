// Package jsontree reads values from decoded JSON that has no Go type. A missing or mistyped value reads as empty.
package jsontree

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sort"
	"strings"
)

// Decode decodes and keeps numbers as they were written.
func Decode(raw []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	return decoder.Decode(into)
}

// Field walks down maps; nil where there is nothing.
func Field(value any, path ...string) any {
	for _, key := range path {
		m, ok := value.(map[string]any)
		if !ok {
			return nil
		}
		value = m[key]
	}
	return value
}

// Text returns the scalar at path as a string, or "" if there is none.
func Text(value any, path ...string) string {
	switch v := Field(value, path...).(type) {
	case nil, map[string]any, []any:
		return ""
	default:
		return fmt.Sprint(v)
	}
}

// List returns the array at path, or nil if there is none.
func List(value any, path ...string) []any {
	items, _ := Field(value, path...).([]any)
	return items
}

// Texts joins with commas the scalars at path in each of values.
func Texts(values []any, path ...string) string {
	var all []string
	for _, value := range values {
		all = append(all, Text(value, path...))
	}
	return strings.Join(all, ",")
}

// Pairs prints a map of texts as a selector: "app=reviews,version=v1".
func Pairs(value any, path ...string) string {
	m, _ := Field(value, path...).(map[string]any)
	var all []string
	for key, value := range m {
		all = append(all, key+"="+Text(value))
	}
	sort.Strings(all)
	return strings.Join(all, ",")
}
