package main

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// treeWith returns a small module with more source appended to one file.
func treeWith(file, source, list string) fstest.MapFS {
	files := map[string]string{
		"mesh/mesh.go": `package mesh
import table "isthmus.dev/isthmus/internal/store"
type Service struct{ Name string; base }
type base struct{}
type hidden struct{}
type handle struct{}
type Index = table.Index[string]
func Open(hidden int) *handle { return nil }
`,
		"internal/store/store.go": "package store\ntype Index[K any] struct{}\ntype Other struct{}\n",
		addedList:                 list,
	}
	files[file] += source
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return tree
}

func TestNewExportedNamesMustBeListed(t *testing.T) {
	const mesh, store = "mesh/mesh.go", "internal/store/store.go"
	for _, c := range []struct{ why, file, source, list, message, names string }{
		{"a function", mesh, "func New() {}", "", "new exported", "mesh.New"},
		{"constants", mesh, "const A, b, C = 1, 2, 3", "", "new exported", "mesh.A mesh.C"},
		{"a method", mesh, "func (*Service) Up() {}", "", "new exported", "mesh.Service.Up"},
		{"a type and its members", mesh, "type T struct{ A, b int; Service }", "", "new exported", "mesh.T mesh.T.A mesh.T.Service"},
		{"an interface", mesh, "type I interface{ Do() }", "", "new exported", "mesh.I mesh.I.Do"},
		{"a promoted method", mesh, "func (base) Up() {}", "", "new exported", "mesh.Service.Up"},
		{"a method of a returned type", mesh, "func (handle) Close() {}", "", "new exported", "mesh.handle.Close"},
		{"a method behind an alias", store, "func (Index[K]) Len() {}", "", "new exported", "mesh.Index.Len"},
		{"a package", "rule/rule.go", "package rule\nvar V int", "", "new exported", "rule.V"},
		{"a message's getters", mesh, "type M struct{ A int }\nfunc (M) ProtoReflect() {}\nfunc (M) GetA() {}", "", "new", "mesh.M mesh.M.A"},
		{"a method that no caller reaches", mesh, "func (hidden) Close() {}", "", "", ""},
		{"a local type", mesh, "func f() { type T struct{ A int } }", "", "", ""},
		{"an internal package", store, "func (Other) Len() {}\nfunc New() {}", "", "", ""},
		{"a test", "mesh/mesh_test.go", "package mesh\nfunc Helper() {}", "", "", ""},
		{"a listed name", mesh, "func New() {}", "# Programs need it.\nmesh.New\n", "", ""},
		{"a listed type covers no member", mesh, "type T struct{ A int }", "# Why.\nmesh.T\n", "new exported", "mesh.T.A"},
		{"no reason", mesh, "func New() {}", "# About the file.\n\nmesh.New\n", "names without a reason", "mesh.New"},
		{"stale entries", mesh, "", "# Why.\nmesh.Gone\nmesh.Open\n", "names that are released", "mesh.Gone mesh.Open"},
	} {
		var message, names string
		if err := checkAdded(treeWith(mesh, "", ""), treeWith(c.file, c.source, c.list)); err != nil {
			message, names, _ = strings.Cut(err.Error(), "\n")
		}
		if diff := cmp.Diff(c.names, strings.Join(strings.Fields(names), " ")); diff != "" || !strings.HasPrefix(message, c.message) {
			t.Errorf("%s: got %q, want %q; names (-want +got):\n%s", c.why, message, c.message, diff)
		}
	}
}
