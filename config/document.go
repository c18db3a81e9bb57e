package config

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/internal/textfile"
	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// document is one object of a file: a document, or an item of a list.
type document struct {
	file string
	root *yaml.Node // a mapping without aliases
	// created is Object.Created of one that is stored.
	created int64
	// stored is set for an object that a registry holds.
	stored bool
	// kubernetes selects the rules for a Service that Kubernetes implements.
	kubernetes bool
	// domain and stack are Object.ClusterDomain and Object.IPStack.
	domain mesh.ClusterDomain
	stack  ipstack.Stack
}

// reader passes the objects of files to a function, one at a time, so that a large input is never parsed as a whole.
// A document that cannot be read becomes a finding, and reading continues after it.
type reader struct {
	r    *report
	each func(document)
	// whole keeps all fields of other projects' objects.
	whole bool
	// count is the number of documents and list items in all files so far.
	count int

	// The remaining fields describe the current file.
	file         string
	expander     expander
	errorsBefore int
}

// documents returns the objects of a small file.
func documents(f File, r *report) (all []document) {
	(&reader{r: r, each: func(doc document) { all = append(all, doc) }}).read(f)
	return all
}

func (d *reader) read(f File) {
	d.file, d.errorsBefore = f.Name, d.r.errors
	if len(f.Data) > MaxInputBytes {
		d.unreadable(&yamlstream.Error{Line: 1, Problem: fmt.Sprintf("the file is larger than %d MiB", MaxInputBytes>>20), Fix: splitInput})
		return
	}
	text := textfile.Decode(f.Data)
	d.expander = expander{lossy: !utf8.Valid(f.Data), fileCopies: maxNodes + len(text)/bytesPerCopy}
	var docs []yamlstream.Document
	for doc := range yamlstream.Split(text) {
		if docs = append(docs, doc); len(docs) > MaxInputObjects {
			break
		}
	}
	if !d.reserve(len(docs), 1) {
		return
	}
	for _, doc := range docs {
		if doc.TooLarge() && d.largeList(doc) {
			continue
		}
		if root := d.parse(doc); root != nil && !isNull(root) {
			d.node(root, 0)
		}
		if d.tooManyErrors() {
			return
		}
	}
}

// splitInput is the fix for an input that exceeds a limit.
const splitInput = "split the input into several files, for example by namespace, and run the command once for each"

// reserve counts n more objects. If they exceed the limit, it reports that at line and returns false.
func (d *reader) reserve(n, line int) bool {
	if d.count+n > MaxInputObjects {
		d.unreadable(&yamlstream.Error{Line: line, Problem: fmt.Sprintf("the input has more than %d documents and list items", MaxInputObjects), Fix: splitInput})
		return false
	}
	d.count += n
	return true
}

// tooManyErrors reports whether the rest of the file is not worth reading.
func (d *reader) tooManyErrors() bool { return d.r.errors-d.errorsBefore >= maxFileErrors }

func (d *reader) unreadable(e *yamlstream.Error) {
	fix := e.Fix
	if fix == "" {
		fix = "correct the file near this line; to check it without applying it, run: isthmus analyze FILE"
	}
	d.report(e.Line, mesh.CodeUnreadable, "", "%s", e.Problem)("%s", fix)
}

// report adds an error that belongs to no object.
func (d *reader) report(line int, code, path, format string, args ...any) func(string, ...any) {
	d.r.begin(d.file)
	return place{r: d.r, line: line}.add(code, "", path, format, args...)
}

// parse returns the root of a document, or nil after reporting why it cannot be parsed.
func (d *reader) parse(doc yamlstream.Document) *yaml.Node {
	root, err := doc.Parse()
	if err != nil {
		d.unreadable(err)
	}
	return root
}

// expand resolves aliases and merge keys. It returns nil after reporting why it cannot.
func (d *reader) expand(n *yaml.Node) *yaml.Node {
	out, err := d.expander.expand(n)
	if err != nil {
		d.unreadable(err)
		return nil
	}
	d.r.begin(d.file)
	for _, key := range d.expander.overridden {
		d.r.at(key, "").level(mesh.LevelWarning, mesh.CodeSkipped, "", "", "key %q is ignored: as in kubectl, the merge key (<<) after it overrides it", key.Value)(
			"move the merge key to the top of the mapping")
	}
	return out
}

// node reads a parsed document or list item that is nested in depth lists.
func (d *reader) node(n *yaml.Node, depth int) {
	if items, ok := itemsOf(n); ok && items != nil && items.Kind == yaml.SequenceNode && items.Anchor == "" {
		// Each item is expanded separately, so that the limits and errors of one do not affect the others.
		head := *n
		head.Content = slices.Clone(n.Content)
		head.Content[slices.Index(n.Content, items)] = &yaml.Node{Kind: yaml.SequenceNode, Line: items.Line}
		if expanded := d.expand(&head); expanded != nil {
			d.list(expanded, items, depth)
		}
		return
	}
	if !d.whole {
		n = identityIfSkipped(n)
	}
	if n = d.expand(n); n == nil {
		return
	}
	switch items, isList := itemsOf(n); {
	case isList:
		d.list(n, items, depth)
	case n.Kind == yaml.MappingNode:
		d.each(document{file: d.file, root: n})
	case depth > 0:
		d.report(n.Line, mesh.CodeUnreadable, "items", "a list item must be an object (apiVersion, kind, metadata, spec)")("remove it")
	case n.Kind == yaml.SequenceNode:
		d.report(n.Line, mesh.CodeUnreadable, "", "the document is an array, not an object")(
			"write the objects one after another (jq '.[]'), or put them under items in an object with apiVersion: v1 and kind: List")
	default:
		d.unreadable(&yamlstream.Error{Line: n.Line, Problem: "a document must be a mapping (apiVersion, kind, metadata, spec)"})
	}
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// toJSON gives the value of a node as encoding/json has it. Numbers keep their spelling where JSON has one.
func toJSON(n *yaml.Node) (any, error) {
	switch n.Kind {
	case yaml.MappingNode:
		m := make(map[string]any, len(n.Content)/2)
		for i := 0; i+1 < len(n.Content); i += 2 {
			v, err := toJSON(n.Content[i+1])
			if err != nil {
				return nil, err
			}
			m[n.Content[i].Value] = v
		}
		return m, nil
	case yaml.SequenceNode:
		s := make([]any, 0, len(n.Content))
		for _, c := range n.Content {
			v, err := toJSON(c)
			if err != nil {
				return nil, err
			}
			s = append(s, v)
		}
		return s, nil
	}
	switch n.Tag {
	case "!!null":
		return nil, nil
	case "!!bool", "!!int", "!!float":
		if _, err := strconv.Atoi(n.Value); err == nil && n.Tag == "!!int" && json.Valid([]byte(n.Value)) {
			return json.Number(n.Value), nil
		}
		var v any
		if err := n.Decode(&v); err != nil {
			return nil, fmt.Errorf("line %d: %w", n.Line, err)
		}
		if f, ok := v.(float64); ok && (math.IsInf(f, 0) || math.IsNaN(f)) {
			return nil, fmt.Errorf("line %d: %q is not a valid JSON number", n.Line, n.Value)
		}
		return v, nil
	}
	return n.Value, nil
}
