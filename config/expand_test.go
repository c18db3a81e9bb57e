package config

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/yamlstream"
)

func TestExpandCopiesNothingWithoutAnchors(t *testing.T) {
	root, unreadable := yamlstream.Document{Text: []byte(strings.Repeat("- [a, b, 1]\n", 100))}.Parse()
	if unreadable != nil {
		t.Fatal(unreadable)
	}
	e := &expander{}
	if n := testing.AllocsPerRun(1, func() { _, unreadable = e.expand(root) }); n > 0 || unreadable != nil {
		t.Errorf("%v allocations and the error %v, want none", n, unreadable)
	}
}

// Decoding removes null values from an object, which must not affect a later alias of it.
func TestAliasSeesItsAnchorAsWritten(t *testing.T) {
	const list = `apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Service, metadata: {name: a}, spec: &spec {ports: [{port: 80, name: null}]}}
- {apiVersion: v1, kind: Service, metadata: {name: b}, spec: {ports: [{port: 80}], selector: {app: b}}, status: *spec}
`
	var got string
	in := reader{r: &report{}, each: func(doc document) {
		got, _ = jsonText(child(doc.root, "status"))
		decode(doc, "shop", &report{})
	}}
	in.read(File{Data: []byte(list)})
	if want := `{"ports":[{"name":null,"port":80}]}`; got != want {
		t.Errorf("the alias expands to %s, want %s", got, want)
	}
}
