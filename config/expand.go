package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/internal/yamlstream"
)

const (
	// maxCopies limits the values that aliases repeat in one object.
	maxCopies = maxNodes / 8
	// bytesPerCopy scales the limit for a file: aliases may repeat maxNodes values, and one more for every so many bytes of it.
	bytesPerCopy = 4
	// bytesPerValue makes a repeated long string count as several values.
	bytesPerValue = 64
)

// expander resolves the aliases and merge keys in the objects of one file, within limits.
type expander struct {
	// lossy reports that U+FFFD in the text replaces bytes that were not UTF-8.
	lossy bool
	// fileCopies is the number of values that aliases may still repeat in the file.
	fileCopies int

	// nodes and copies are the numbers of written and of repeated values that the current object may still have.
	nodes, copies int
	// overridden are the keys of the current object that a later merge key replaced.
	overridden []*yaml.Node
}

// expand returns n without aliases, merge keys or duplicate keys. It changes n, except what an alias can refer to.
func (e *expander) expand(n *yaml.Node) (*yaml.Node, *yamlstream.Error) {
	allowed := min(maxCopies, e.fileCopies)
	e.nodes, e.copies, e.overridden = maxNodes, allowed, nil
	out, err := e.resolve(n, maxDepth, false, false)
	e.fileCopies -= allowed - max(0, e.copies)
	return out, err
}

func errorAt(n *yaml.Node, fix, format string, args ...any) *yamlstream.Error {
	return &yamlstream.Error{Line: n.Line, Problem: fmt.Sprintf(format, args...), Fix: fix}
}

// resolve expands n. repeated reports that an alias led to n, and anchored that an enclosing value has an anchor.
func (e *expander) resolve(n *yaml.Node, depth int, repeated, anchored bool) (*yaml.Node, *yamlstream.Error) {
	if repeated {
		if e.copies -= 1 + len(n.Value)/bytesPerValue; e.copies < 0 {
			return nil, errorAt(n, "use fewer aliases, or split the file", "YAML aliases (*name) expand to more than the limit for an object (%d values) or a file", maxCopies)
		}
	} else if e.nodes--; e.nodes < 0 {
		return nil, yamlstream.TooManyValues(n.Line)
	}
	switch {
	case depth == 0:
		return nil, errorAt(n, "", "nested deeper than %d levels", maxDepth)
	case e.lossy && strings.ContainsRune(n.Value, utf8.RuneError):
		return nil, yamlstream.NotText(n)
	case n.Kind == yaml.AliasNode:
		out, err := e.resolve(n.Alias, depth-1, true, true)
		if err == nil {
			out.Line = n.Line
		}
		return out, err
	}
	anchored = anchored || n.Anchor != ""
	if anchored {
		n = &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value, Line: n.Line, Style: n.Style, Content: slices.Clone(n.Content)}
	}
	n.Tag = n.ShortTag()
	for i, child := range n.Content {
		c, err := e.resolve(child, depth-1, repeated, anchored)
		if err != nil {
			return nil, err
		}
		n.Content[i] = c
	}
	if n.Kind == yaml.MappingNode {
		return n, e.resolveKeys(n)
	}
	return n, nil
}

// resolveKeys applies the merge keys of a mapping and removes repeated entries. Entries apply in order, as in kubectl, so a merge
// key overrides the keys before it. A key that is written twice with different values is an error; kubectl would drop the first.
func (e *expander) resolveKeys(n *yaml.Node) *yamlstream.Error {
	type entry struct {
		at      int  // index of the key in n.Content
		written bool // in this mapping, as opposed to merged into it
	}
	pairs, entries := n.Content, map[string]entry{}
	n.Content = make([]*yaml.Node, 0, len(pairs))
	set := func(key, value *yaml.Node, written bool) *yamlstream.Error {
		old, exists := entries[key.Value]
		if !exists {
			entries[key.Value], n.Content = entry{len(n.Content), written}, append(n.Content, key, value)
			return nil
		}
		if first := n.Content[old.at]; old.written && !sameValue(n.Content[old.at+1], value) {
			if written {
				return duplicateKey(first, key)
			}
			e.overridden = append(e.overridden, first)
		}
		entries[key.Value], n.Content[old.at], n.Content[old.at+1] = entry{old.at, written}, key, value
		return nil
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		entriesOf, err := entriesFor(pairs[i : i+2])
		for j := 0; j < len(entriesOf) && err == nil; j += 2 {
			err = set(entriesOf[j], entriesOf[j+1], pairs[i].Tag != "!!merge")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// entriesFor returns the keys and values that one entry of a mapping stands for, from the lowest precedence to the highest.
func entriesFor(pair []*yaml.Node) ([]*yaml.Node, *yamlstream.Error) {
	key, value := pair[0], pair[1]
	switch {
	case key.Kind == yaml.MappingNode && key.Style == yaml.FlowStyle:
		return nil, errorAt(key, yamlstream.TemplateFix, "%s", yamlstream.Template)
	case key.Kind != yaml.ScalarNode:
		return nil, errorAt(key, "", "a key must be a string")
	case key.Style == 0 && (strings.HasPrefix(key.Value, "\u00a0") || strings.Contains(key.Value, ":\u00a0")):
		return nil, errorAt(key, yamlstream.NoBreakSpaceFix, "%s", yamlstream.NoBreakSpace)
	case key.Tag != "!!merge":
		return pair, nil
	}
	sources := []*yaml.Node{value}
	if value.Kind == yaml.SequenceNode {
		sources = value.Content
	}
	var out []*yaml.Node
	for _, source := range slices.Backward(sources) {
		if source.Kind != yaml.MappingNode {
			return nil, errorAt(key, "write <<: *name, where the anchor &name marks a mapping", "a merge key (<<) needs a mapping or a list of mappings")
		}
		out = append(out, source.Content...)
	}
	return out, nil
}

func duplicateKey(first, second *yaml.Node) *yamlstream.Error {
	fix := "remove one of the two"
	if slices.Contains([]string{"apiVersion", "kind", "metadata"}, second.Value) {
		fix = "if these are two objects, put a line with --- between them"
	}
	return errorAt(second, fix, "key %q appears twice with different values; the first is at line %d", second.Value, first.Line)
}

func sameValue(a, b *yaml.Node) bool {
	return a.Tag == b.Tag && a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, sameValue)
}
