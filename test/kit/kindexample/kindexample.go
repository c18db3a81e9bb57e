// Package kindexample reads config/testdata/kinds/KIND.txtar, the one file that holds all test input for a kind.
// The file starts with the introduction of the kind's reference page. The constants of [Section] describe its sections.
package kindexample

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/rogpeppe/go-internal/txtar"
	"sigs.k8s.io/yaml"
)

const directory = "config/testdata/kinds"

// Section is the name of a part of an example file.
type Section string

// The values of Section.
const (
	// Example is one valid object. The reference page shows it, and discovery/kube stores it as a last valid version.
	Example Section = "example.yaml"
	// Invalid lists invalid objects by `why`, `spec` and optional `annotations`, and what each still `enforces` once it is stored.
	Invalid Section = "invalid.yaml"
	// Tenant has specs, one to a line, by which a tenant competes for the hosts, ports and addresses of namespace shop.
	// <a|b> draws one alternative, and $name is one of tenantChoices in controlplane/translate/build.
	Tenant Section = "tenant.txt"
	// Disruption lists objects that together use every supported field, or is [] if the kind is no rule for proxies.
	// The type example in controlplane/translate/disruption describes an entry.
	Disruption Section = "disruption.yaml"
	// CRD describes `spec` and each field without a note. A key is the end of a field's path, and the longest applies.
	// Only our own kinds need it.
	CRD Section = "crd.yaml"
	// Zero is a spec that relies on the zero values of enums, numbers and messages, with its protobuf `@type`.
	// Only Istio's kinds need it.
	Zero Section = "zero.yaml"
)

// T is the part of testing.T that rapid.T has too.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// File is the example file of one kind.
type File struct {
	Path         string // from the root of the repository
	Introduction string
	sections     map[Section][]byte
}

// Of returns a kind's file, and fails the test if there is none.
func Of(t T, kind string) *File {
	t.Helper()
	all, err := files()
	if err != nil {
		t.Fatalf("read %s: %v", directory, err)
	}
	name := strings.ToLower(kind) + ".txtar"
	if all[name] == nil {
		t.Fatalf("%s has no example: create %s/%s, starting from observergrant.txtar", kind, directory, name)
	}
	return all[name]
}

// Has reports whether the file has a section that is not empty.
func (f *File) Has(s Section) bool { return strings.TrimSpace(string(f.sections[s])) != "" }

// Text returns a section, and fails the test if it is missing.
func (f *File) Text(t T, s Section) string {
	t.Helper()
	if !f.Has(s) {
		t.Fatalf("%s needs the section -- %s --; test/kit/kindexample describes it", f.Path, s)
	}
	return string(f.sections[s])
}

// Decode unmarshals a YAML section into out, and rejects unknown fields.
func (f *File) Decode(t T, s Section, out any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(f.Text(t, s)), out, yaml.DisallowUnknownFields); err != nil {
		t.Fatalf("%s: %s: %v", f.Path, s, err)
	}
}

// files reads the directory once, because property tests ask for a file at every step.
var files = sync.OnceValues(func() (map[string]*File, error) {
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(filepath.Join(root, directory))
	if err != nil {
		return nil, err
	}
	all := map[string]*File{}
	for _, entry := range entries {
		f := &File{Path: directory + "/" + entry.Name(), sections: map[Section][]byte{}}
		archive, err := txtar.ParseFile(filepath.Join(root, f.Path))
		if err != nil {
			return nil, err
		}
		f.Introduction = string(archive.Comment)
		for _, section := range archive.Files {
			f.sections[Section(section.Name)] = section.Data
		}
		all[entry.Name()] = f
	}
	return all, nil
})

func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); !errors.Is(err, fs.ErrNotExist) {
			return dir, err
		}
	}
	return "", errors.Join(errors.New("no go.mod above the working directory"), err)
}
