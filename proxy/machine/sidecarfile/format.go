package sidecarfile

import (
	_ "embed"
	"encoding/json"
	"reflect"
	"strings"
	"text/template"
)

//go:embed file.tmpl
var fileTemplate string

// Format returns the file's text, with a comment for each field.
func (f File) Format() string {
	// JSON is YAML's flow style.
	value := func(v any) (string, error) {
		switch r := reflect.ValueOf(v); {
		case r.Kind() == reflect.Slice && r.Len() == 0:
			return "[]", nil
		case r.Kind() == reflect.Map && r.Len() == 0:
			return "{}", nil
		}
		raw, err := json.Marshal(v)
		return string(raw), err
	}
	var text strings.Builder
	if err := template.Must(template.New("").Funcs(template.FuncMap{"value": value}).Parse(fileTemplate)).Execute(&text, f); err != nil {
		panic(err) // the template and the types are fixed
	}
	return text.String()
}
