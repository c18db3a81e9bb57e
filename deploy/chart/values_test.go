package chart

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/test/kit/golden"
)

const regenerate = `Generated from deploy/chart/values.yaml by "go test ./deploy/chart -run TestValues -update". Do not edit.`

const valuesIntro = "<!-- " + regenerate + ` -->
# Helm values

These are the values of the chart in ` + "`deploy/chart`. `isthmus install` and Helm both accept them as `--set KEY=VALUE` or `-f FILE`.\n" +
	"Both reject unknown keys and values of the wrong type. Most components also have the [shared values](#shared-values).\n"

// A key of values.yaml is either a group of keys or a value.
type key struct {
	path, name  string // such as gateway.replicas, and replicas
	description string
	children    []*key     // of a group
	written     *yaml.Node // the value in values.yaml
	fallback    *yaml.Node // the default: @default, or else written
	schema      map[string]any
	optional    bool
}

// readValues parses values.yaml. It reads the file, not the embedded copy, which -update does not change.
func readValues(t *testing.T) *key {
	t.Helper()
	return &key{children: readKeys(t, "", readYAML(t, "values.yaml"))}
}

func readYAML(t *testing.T, file string) *yaml.Node {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return parseYAML(t, file, string(text))
}

func parseYAML(t *testing.T, source, text string) *yaml.Node {
	t.Helper()
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil || len(document.Content) == 0 {
		t.Fatalf("%s: no YAML document: %v", source, err)
	}
	return document.Content[0]
}

func decode[T any](t *testing.T, node *yaml.Node) (value T) {
	t.Helper()
	if err := node.Decode(&value); err != nil {
		t.Fatal(err)
	}
	return value
}

// readKeys reads a mapping. A mapping whose first key has a comment is a group; any other is a value with free-form keys.
func readKeys(t *testing.T, prefix string, mapping *yaml.Node) (keys []*key) {
	t.Helper()
	for pair := range slices.Chunk(mapping.Content, 2) {
		k := &key{path: prefix + pair[0].Value, name: pair[0].Value, written: pair[1], fallback: pair[1]}
		var description []string
		for line := range strings.Lines(pair[0].HeadComment) {
			line = strings.TrimSpace(strings.TrimPrefix(line, "#"))
			switch directive, argument, _ := strings.Cut(line, " "); directive {
			case "@default":
				k.fallback = parseYAML(t, k.path, argument)
			case "@schema":
				k.schema = decode[map[string]any](t, parseYAML(t, k.path, argument))
			case "@optional":
				k.optional = true
			default:
				description = append(description, line)
			}
		}
		if k.description = strings.Join(description, " "); k.description == "" || strings.Contains(k.description, " @") {
			t.Errorf("values.yaml:%d: %s needs a comment above it, with no unknown directive", pair[0].Line, k.path)
		}
		if strings.Contains(k.description, "](") {
			t.Errorf("values.yaml:%d: a Markdown link leads nowhere in helm show values; write: See docs/PAGE.md.", pair[0].Line)
		}
		if v := k.written; v.Kind == yaml.MappingNode && len(v.Content) > 0 && v.Content[0].HeadComment != "" {
			k.children = readKeys(t, k.path+".", v)
		}
		if k.fallback != k.written && !k.empty() {
			t.Errorf("values.yaml:%d: %s has @default, so its value must be null or {}", pair[0].Line, k.path)
		}
		keys = append(keys, k)
	}
	return keys
}

// empty reports whether values.yaml leaves the value open, so that a profile can set it.
func (k *key) empty() bool {
	return k.written.Tag == "!!null" || k.written.Kind == yaml.MappingNode && len(k.written.Content) == 0
}

// values returns the values at or below k.
func (k *key) values() (all []*key) {
	if k.children == nil {
		return []*key{k}
	}
	for _, child := range k.children {
		all = append(all, child.values()...)
	}
	return all
}

// flow returns a value as one line of YAML for a table cell.
func flow(t *testing.T, node *yaml.Node) string {
	t.Helper()
	if node.Tag == "!!null" {
		return "null"
	}
	copied := *node
	copied.Style |= yaml.FlowStyle
	text, err := yaml.Marshal(&copied)
	if err != nil {
		t.Fatal(err)
	}
	return string(bytes.TrimSpace(text))
}

// TestValuesReference checks docs/reference/helm-values.md against the comments in values.yaml and in the profiles.
func TestValuesReference(t *testing.T) {
	root := readValues(t)
	general := &key{name: "General", description: "Values that apply to the whole installation."}
	groups := []*key{general}
	for _, k := range root.children {
		if k.children == nil {
			general.children = append(general.children, k)
		} else {
			groups = append(groups, k)
		}
	}
	page := bytes.NewBufferString(valuesIntro)
	writeGroups(t, page, groups)
	page.WriteString("\n## Profiles\n\n`profile` selects one of these sets of defaults.\n\n| Profile | Value | Setting | Reason |\n|---|---|---|---|\n")
	for _, profile := range profiles(t) {
		for _, row := range mergeSettings(profileSettings(t, root, readYAML(t, "files/profiles/"+profile+".yaml"))) {
			fmt.Fprintf(page, "| `%s` | %s |\n", profile, strings.Join(row, " | "))
		}
	}
	golden.Compare(t, "../../docs/reference/helm-values.md", manualPath.ReplaceAll(page.Bytes(), []byte("[$1](../$1.md$2)")))
}

// manualPath matches a page of the manual as a comment names it. The reference links to it.
var manualPath = regexp.MustCompile(`\bdocs/([a-z/-]+)\.md(#[a-z0-9-]+)?`)

// mergeSettings gives one row to the values that a profile sets alike for the same reason.
func mergeSettings(settings []string) (rows [][]string) {
	for _, s := range settings {
		cells := strings.SplitN(s, " | ", 3)
		i := slices.IndexFunc(rows, func(row []string) bool {
			return row[1] == cells[1] && (row[2] == cells[2] || cells[2] == "As for `ingress`.")
		})
		if i < 0 {
			rows = append(rows, cells)
		} else {
			rows[i][0] += "<br>" + cells[0]
		}
	}
	return rows
}

// valueRows returns the table rows for keys and everything below them.
func valueRows(t *testing.T, keys []*key) (rows []string) {
	t.Helper()
	for _, k := range keys {
		if k.children != nil {
			rows = append(rows, fmt.Sprintf("| `%s` | | %s |", k.path, k.description))
			rows = append(rows, valueRows(t, k.children)...)
		} else {
			rows = append(rows, fmt.Sprintf("| `%s` | `%s` | %s |", k.path, flow(t, k.fallback), k.description))
		}
	}
	return rows
}

// writeGroups writes a table for each group, and one for the rows that at least three groups have in common.
func writeGroups(t *testing.T, page *bytes.Buffer, groups []*key) {
	t.Helper()
	relative := func(group *key, row string) string { return strings.Replace(row, "| `"+group.name+".", "| `", 1) }
	owners := map[string][]string{}
	var shared []string
	for _, group := range groups {
		for _, row := range valueRows(t, group.children) {
			row = relative(group, row)
			owners[row] = append(owners[row], group.name)
			if len(owners[row]) == 3 {
				shared = append(shared, row)
			}
		}
	}
	for _, group := range groups {
		fmt.Fprintf(page, "\n## %s\n\n%s\n\n| Value | Default | Description |\n|---|---|---|\n", group.name, group.description)
		for _, row := range valueRows(t, group.children) {
			if slices.Contains(shared, relative(group, row)) {
				continue
			}
			fmt.Fprintln(page, row)
		}
	}
	page.WriteString("\n## Shared values\n\nSet these for each component, as in `gateway.podLabels`.\n")
	var sets []string
	tables := map[string]string{}
	for _, row := range shared {
		set := strings.Join(owners[row], "`, `")
		if tables[set] == "" {
			sets = append(sets, set)
		}
		tables[set] += row + "\n"
	}
	for _, set := range sets {
		fmt.Fprintf(page, "\nFor `%s`:\n\n| Value | Default | Description |\n|---|---|---|\n%s", set, tables[set])
	}
}

func profiles(t *testing.T) (names []string) {
	t.Helper()
	paths, err := filepath.Glob("files/profiles/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no profiles: %v", err)
	}
	for _, path := range paths {
		names = append(names, strings.TrimSuffix(filepath.Base(path), ".yaml"))
	}
	return names
}

// profileSettings returns the table cells for a profile's settings below group, and checks that each can take effect and has a reason.
func profileSettings(t *testing.T, group *key, mapping *yaml.Node) (cells []string) {
	t.Helper()
	add := func(k *key, setting string, commented *yaml.Node) {
		if commented.HeadComment == "" {
			t.Errorf("a profile sets %s without a comment that gives the reason", k.path)
		}
		cells = append(cells, fmt.Sprintf("`%s` | `%s` | %s", k.path, setting, strings.ReplaceAll(strings.TrimPrefix(commented.HeadComment, "# "), "\n# ", " ")))
	}
	for pair := range slices.Chunk(mapping.Content, 2) {
		i := slices.IndexFunc(group.children, func(k *key) bool { return k.name == pair[0].Value })
		if i < 0 {
			t.Fatalf("a profile sets %s in %q, which values.yaml does not list", pair[0].Value, group.path)
		}
		switch k := group.children[i]; {
		case k.children != nil:
			cells = append(cells, profileSettings(t, k, pair[1])...)
		case !k.empty():
			t.Errorf("a profile sets %s, but values.yaml overrides it: move its default to @default", k.path)
		case pair[1].Kind == yaml.MappingNode:
			for entry := range slices.Chunk(pair[1].Content, 2) {
				add(k, entry[0].Value+": "+flow(t, entry[1]), entry[0])
			}
		default:
			add(k, flow(t, pair[1]), pair[0])
		}
	}
	return cells
}

// TestValuesListWhatTemplatesRead checks that values.yaml lists every value that a template reads by its full path.
func TestValuesListWhatTemplatesRead(t *testing.T) {
	root := readValues(t)
	templates, err := filepath.Glob("templates/*")
	if err != nil || len(templates) == 0 {
		t.Fatalf("no templates: %v", err)
	}
	reference := regexp.MustCompile(`\.Values((?:\)?\.\w+)+)`)
	for _, template := range templates {
		text, err := os.ReadFile(template)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range reference.FindAllStringSubmatch(string(text), -1) {
			k := root
			for _, name := range strings.Split(strings.ReplaceAll(m[1], ")", ""), ".")[1:] {
				i := slices.IndexFunc(k.children, func(child *key) bool { return child.name == name })
				if i < 0 {
					if k.children != nil {
						t.Errorf("%s reads %s, which values.yaml does not list", template, m[0])
					}
					break
				}
				k = k.children[i]
			}
		}
	}
}

// TestValuesDefaults checks files/defaults.yaml, from which templates/zz_values.yaml completes the values.
func TestValuesDefaults(t *testing.T) {
	lines := map[string]string{}
	for _, k := range readValues(t).values() {
		keywords := k.keywords(t)
		declared := map[string]any{}
		if kind, single := keywords["type"].(string); single {
			declared["type"] = kind
		} else {
			declared["type"] = "any"
		}
		if value := decode[any](t, k.fallback); value != nil && !k.optional {
			declared["default"] = value
		}
		if k.written.Kind == yaml.MappingNode && !k.empty() {
			declared["mergedByHelm"] = true
		}
		if slices.Contains(stringMaps, k.name) {
			declared["ofStrings"] = true
		}
		line, err := json.Marshal(declared)
		if err != nil {
			t.Fatal(err)
		}
		lines[k.path] = string(line)
	}
	file := bytes.NewBufferString("# " + regenerate + "\n")
	for _, path := range slices.Sorted(maps.Keys(lines)) {
		fmt.Fprintf(file, "%s: %s\n", path, lines[path])
	}
	golden.Compare(t, "files/defaults.yaml", file.Bytes())
}
