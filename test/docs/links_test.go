// Package docs checks that links between the repository's Markdown files, and references to them from source code, resolve.
package docs

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// skippedDirs hold dependencies, build output and test input.
var skippedDirs = []string{".git", ".cache", ".tools", "bin", "dist", "node_modules", "testdata"}

// sourceExtensions select the files that are searched for references. The empty one selects Makefiles and scripts.
var sourceExtensions = []string{"", ".go", ".json", ".lua", ".mk", ".proto", ".sh", ".tpl", ".ts", ".tsx", ".txt", ".yaml"}

// reference matches a page of the manual with an optional anchor, unless it is part of a URL or of a longer path.
// An anchor may contain a format verb.
var reference = regexp.MustCompile(`(?:^|[^\w/.-]|\\n)(?:\.\./)*(docs/[\w./-]+\.md)\b(#[\w%-]+)?`)

// repository holds the links of a source tree.
type repository struct {
	files      fs.FS
	pages      map[string]*page    // by path
	references map[string][]string // by path of the source file
}

func load(t *testing.T, files fs.FS) *repository {
	t.Helper()
	r := &repository{files: files, pages: map[string]*page{}, references: map[string][]string{}}
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skippedDirs, entry.Name()):
			return fs.SkipDir
		case !entry.Type().IsRegular():
			return nil
		}
		return r.add(name)
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *repository) add(name string) error {
	isPage := path.Ext(name) == ".md"
	isTest := strings.HasSuffix(name, "_test.go") || strings.Contains(path.Base(name), ".test.")
	if !isPage && (isTest || !slices.Contains(sourceExtensions, path.Ext(name))) {
		return nil
	}
	text, err := fs.ReadFile(r.files, name)
	if err != nil {
		return err
	}
	if isPage {
		if r.pages[name], err = parsePage(text); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, "docs/") { // much faster than the regular expression
			continue
		}
		for _, match := range reference.FindAllStringSubmatch(line, -1) {
			target, anchor := match[1], match[2]
			if !strings.Contains(anchor, "%") {
				target += anchor
			}
			r.references[name] = append(r.references[name], target)
		}
	}
	return nil
}

// resolve checks a link in the file from. Links to other sites are not checked.
func (r *repository) resolve(from, link string) error {
	u, err := url.Parse(link)
	if err != nil {
		return errors.New("not a valid URL")
	}
	if u.Scheme != "" || u.Host != "" {
		return nil
	}
	target := from
	if path.IsAbs(u.Path) {
		target = path.Join(".", u.Path)
	} else if u.Path != "" {
		target = path.Join(path.Dir(from), u.Path)
	}
	info, err := fs.Stat(r.files, target)
	if err != nil {
		return errors.New("no such file")
	}
	if info.IsDir() {
		target = path.Join(target, "README.md")
	}
	if p := r.pages[target]; p != nil && u.Fragment != "" && !p.anchors[u.Fragment] {
		return errors.New("no such anchor")
	}
	return nil
}

func (r *repository) deadLinks() (dead []string) {
	for _, name := range slices.Sorted(maps.Keys(r.pages)) {
		for _, link := range r.pages[name].links {
			if err := r.resolve(name, link); err != nil {
				dead = append(dead, fmt.Sprintf("%s: %s: %v", name, link, err))
			}
		}
	}
	return dead
}

func (r *repository) deadReferences() (dead []string) {
	for _, name := range slices.Sorted(maps.Keys(r.references)) {
		for _, target := range r.references[name] {
			if err := r.resolve(name, "/"+target); err != nil {
				dead = append(dead, fmt.Sprintf("%s: %s: %v", name, target, err))
			}
		}
	}
	return dead
}

func TestMarkdownLinksResolve(t *testing.T) {
	r := load(t, os.DirFS("../.."))
	if readme := r.pages["README.md"]; readme == nil || len(readme.links) == 0 {
		t.Fatal("found no links in README.md")
	}
	for _, dead := range r.deadLinks() {
		t.Error(dead)
	}
}

func TestSourceReferencesResolve(t *testing.T) {
	r := load(t, os.DirFS("../.."))
	if len(r.references) == 0 {
		t.Fatal("found no source file that refers to the manual")
	}
	for _, dead := range r.deadReferences() {
		t.Error(dead)
	}
}

func TestDeadLinksAreReported(t *testing.T) {
	r := load(t, fstest.MapFS{
		"README.md":             {Data: []byte("# Top")},
		"main.go":               {},
		"docs/a b.md":           {Data: []byte("# 概念")},
		"node_modules/x/own.md": {Data: []byte("[not ours](gone.md)")},
		"docs/page.md": {Data: []byte(`# Here
[own](#here) [up](../README.md#top) [root](/README.md) [directory](../#top) [line](../main.go#L1) [escaped](a%20b.md#概念)
[external](https://example.com/gone.md#gone) ` + "`[code](gone.md)`" + ` <!-- [comment](gone.md) -->

[file](gone.md) [anchor](#gone) [other page](../README.md#here) [outside](../../README.md) ![image](gone.png) [by label][label]

| <img src="gone.svg"> |
|---|
| [directory](../#gone) |

[label]: label.md
`)},
	})
	want := []string{
		"docs/page.md: gone.md: no such file",
		"docs/page.md: #gone: no such anchor",
		"docs/page.md: ../README.md#here: no such anchor",
		"docs/page.md: ../../README.md: no such file",
		"docs/page.md: gone.png: no such file",
		"docs/page.md: label.md: no such file",
		"docs/page.md: gone.svg: no such file",
		"docs/page.md: ../#gone: no such anchor",
	}
	if diff := cmp.Diff(want, r.deadLinks()); diff != "" {
		t.Errorf("dead links (-want +got):\n%s", diff)
	}
}

func TestDeadReferencesAreReported(t *testing.T) {
	r := load(t, fstest.MapFS{
		"docs/page.md":       {Data: []byte("# Here")},
		"Makefile":           {Data: []byte("docs/gone.md")},
		"a/alerts.yaml":      {Data: []byte("runbook: docs/page.md#here\nrunbook: docs/page.md#gone")},
		"a/dead.go":          {Data: []byte(`// See docs/one.md.` + "\n" + `"see\ndocs/two.md" "../docs/three.md"`)},
		"a/fine.go":          {Data: []byte(`"docs/page.md#ism%d" "docs/%s.md" // https://example.com/docs/gone.md (docs/page.md).`)},
		"a/fixtures_test.go": {Data: []byte("docs/gone.md")},
	})
	want := []string{
		"Makefile: docs/gone.md: no such file",
		"a/alerts.yaml: docs/page.md#gone: no such anchor",
		"a/dead.go: docs/one.md: no such file",
		"a/dead.go: docs/two.md: no such file",
		"a/dead.go: docs/three.md: no such file",
	}
	if diff := cmp.Diff(want, r.deadReferences()); diff != "" {
		t.Errorf("dead references (-want +got):\n%s", diff)
	}
}
