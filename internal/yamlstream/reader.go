package yamlstream

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	kubeyaml "sigs.k8s.io/yaml"
)

const (
	// defaultDepth limits nesting, because the size of indented YAML grows with its square. The schemas of CRDs need about 50 levels.
	defaultDepth = 100
	// Aliases may repeat freeCopies values, and one more for every bytesPerCopy bytes of input.
	freeCopies, bytesPerCopy = 25_000, 4
	// bytesPerValue makes a repeated long string count as several values. The libraries count it as one.
	bytesPerValue = 64
)

// Reader limits the nesting of the documents of one input, and what their aliases expand to. Its zero value is ready to use.
type Reader struct {
	// MaxDepth is the limit of nesting; 0 means 100.
	MaxDepth int
	// Lossy reports that the input was not valid UTF-8 before it was decoded. Values that contain U+FFFD are then rejected.
	Lossy bool

	size, copies int // bytes read and values repeated so far
}

// ToJSON converts the first document of text as kubectl does.
func ToJSON(text []byte) ([]byte, error) {
	return new(Reader).JSON(Document{Text: text, firstOnly: true})
}

// Unmarshal decodes the first document of text as kubectl and Helm do, by the JSON names of the fields.
func Unmarshal(text []byte, into any, options ...kubeyaml.JSONOpt) error {
	if _, err := new(Reader).Node(Document{Text: text, firstOnly: true}); err != nil {
		return err
	}
	return kubeyaml.Unmarshal(text, into, options...)
}

// JSON converts a document as kubectl does.
func (r *Reader) JSON(d Document) ([]byte, error) {
	if _, err := r.Node(d); err != nil {
		return nil, err
	}
	if d.JSON {
		return d.Text, nil
	}
	text, err := kubeyaml.YAMLToJSON(d.Text)
	if err == nil && d.item { // it is written as a list of one
		text = text[1 : len(text)-1]
	}
	return text, err
}

// Node returns the root of a document that is well-formed and within the limits. Otherwise the error is an [*Error].
func (r *Reader) Node(d Document) (*yaml.Node, error) {
	root, err := d.Parse()
	if err == nil {
		r.size += len(d.Text)
		err = r.walk(root, make([]string, 0, defaultDepth+1), false)
	}
	if err != nil {
		return nil, err
	}
	return root, nil
}

// walk visits n as if aliases were expanded. path has the key of each level above n, or "" for a list.
func (r *Reader) walk(n *yaml.Node, path []string, repeated bool) *Error {
	if n.Kind == yaml.AliasNode {
		n, repeated = n.Alias, true
	}
	if r.Lossy && strings.ContainsRune(n.Value, utf8.RuneError) {
		return NotText(n)
	}
	if repeated {
		r.copies += 1 + (len(n.Value)+len(n.Tag))/bytesPerValue
	}
	if limit := freeCopies + r.size/bytesPerCopy; r.copies > limit {
		return &Error{n.Line, fmt.Sprintf("YAML aliases (*name) expand to more than %d values or %d bytes", limit, limit*bytesPerValue),
			"use fewer aliases"}
	}
	if limit := cmp.Or(r.MaxDepth, defaultDepth); len(path) > limit {
		return &Error{n.Line, fmt.Sprintf("the value %.60q is nested more than %d levels deep", strings.Join(path[:min(3, limit)], "."), limit),
			"check its indentation and brackets"}
	}
	for i, child := range n.Content {
		key := ""
		if n.Kind == yaml.MappingNode {
			key = n.Content[i-i%2].Value
		}
		if err := r.walk(child, append(path, key), repeated); err != nil {
			return err
		}
	}
	return nil
}
