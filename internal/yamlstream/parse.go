package yamlstream

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

const (
	// MaxValues is the number of values that a document may have. Parse enforces it only roughly.
	MaxValues = 200_000
	// maxSeparators limits what is parsed at once, because two bytes of text become a node of 200 bytes. Strings contain
	// separators too, so it is a multiple of MaxValues.
	maxSeparators = 3 * MaxValues
	// maxJSONDepth limits the recursion of the JSON parser.
	maxJSONDepth = 1000
)

// Mistakes that yield valid YAML with an unintended meaning, and their fixes.
const (
	NoBreakSpace    = "the line has no-break spaces (U+00A0) where YAML needs spaces, as in text copied from a web page"
	NoBreakSpaceFix = "replace them with ordinary spaces"
	Template        = "the line has an unrendered template ({{ … }})"
	TemplateFix     = "render the file first, for example with helm template"
)

// syntaxFix fits any syntax error. The parser often reports the line where the enclosing value starts.
const syntaxFix = "check the quotes, brackets and indentation (spaces, not tabs) near that line"

// Error describes a document that cannot be read.
type Error struct {
	Line    int // in the stream, from 1
	Problem string
	Fix     string
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Problem) }

// TooManyValues returns the error for a document that exceeds MaxValues.
func TooManyValues(line int) *Error {
	return &Error{line, fmt.Sprintf("the document has more than %d values", MaxValues), "split it into several documents, separated by ---"}
}

// NotText returns the error for a value in which U+FFFD replaces bytes that were not text.
func NotText(n *yaml.Node) *Error {
	return &Error{n.Line, fmt.Sprintf("the value %.80q is not UTF-8; the file may be in a Windows code page", n.Value), saveAsUTF8}
}

const saveAsUTF8 = "save the file as UTF-8"

// isForbidden reports whether YAML excludes a character from documents (YAML 1.2.2, sections 5.1 and 5.2). The parser names no line
// for a control character, and would make a byte order mark part of a key.
func isForbidden(r rune) bool { return r == '\uFEFF' || unicode.IsControl(r) && !unicode.IsSpace(r) }

// TooLarge reports whether Parse rejects the document for its size.
func (d Document) TooLarge() bool {
	if len(d.Text) <= maxSeparators {
		return false
	}
	n := -d.padding
	for _, separator := range []string{"- ", ",", "[", "{", "\n"} {
		n += bytes.Count(d.Text, []byte(separator))
	}
	return n > maxSeparators
}

// Parse returns the document's root node, with aliases and merge keys unresolved. An empty document is a null node.
// A caller that follows aliases must limit them, as [Reader.Node] does.
func (d Document) Parse() (*yaml.Node, *Error) {
	if d.TooLarge() {
		return nil, TooManyValues(d.Before + 1)
	}
	if d.JSON {
		p := newJSONParser(d)
		root, err := p.value(maxJSONDepth)
		if err == nil && p.decoder.More() {
			err = errors.New("text follows the value")
		}
		if err != nil {
			return nil, &Error{p.line, "not JSON: " + err.Error(), syntaxFix}
		}
		return root, nil
	}
	d.Text = bytes.TrimPrefix(d.Text, []byte("\uFEFF"))
	if at := bytes.IndexFunc(d.Text, isForbidden); at >= 0 {
		r, _ := utf8.DecodeRune(d.Text[at:])
		return nil, &Error{d.from(at).Before + 1, fmt.Sprintf("not YAML: the character %U is not allowed", r), "remove it, or " + saveAsUTF8}
	}
	root, err := d.parseYAML()
	if err != nil {
		return nil, d.syntaxError(err)
	}
	shiftLines(root, d.Before)
	if d.item && len(root.Content) == 1 {
		root = root.Content[0]
	}
	return root, nil
}

// parserMessage matches every error of the YAML parser, which has no field for the line.
var parserMessage = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)`)

// syntaxError returns the parser's message with its line in the stream, or else with the document's first line.
func (d Document) syntaxError(err error) *Error {
	match := parserMessage.FindStringSubmatch(err.Error())
	line, _ := strconv.Atoi(match[1])
	return &Error{d.Before + max(1, line), "not YAML: " + match[2], syntaxFix}
}

func (d Document) parseYAML() (root *yaml.Node, err error) {
	defer func() { // the parser panics on some malformed input
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	text := d.Text
	// The parser accepts only the directive for YAML 1.1.
	if rest, ok := bytes.CutPrefix(text, []byte("%YAML 1.2")); ok {
		text = append([]byte("%YAML 1.1"), rest...)
	}
	var document, next yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(&document); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(document.Content) == 0 {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: 1}, nil
	}
	if d.firstOnly {
		return document.Content[0], nil
	}
	switch err := decoder.Decode(&next); {
	case err == nil:
		return nil, fmt.Errorf("line %d: a document marker must follow a newline", next.Line)
	case !errors.Is(err, io.EOF):
		return nil, err
	}
	return document.Content[0], nil
}

func shiftLines(n *yaml.Node, by int) {
	n.Line += by
	for _, child := range n.Content {
		shiftLines(child, by)
	}
}

// jsonParser builds nodes from JSON tokens.
type jsonParser struct {
	decoder *json.Decoder
	text    []byte
	// line is the line of text[offset], the end of the last token.
	line, offset int
}

func newJSONParser(d Document) *jsonParser {
	p := &jsonParser{decoder: json.NewDecoder(bytes.NewReader(d.Text)), text: d.Text, line: d.Before + 1}
	p.decoder.UseNumber()
	return p
}

func (p *jsonParser) value(depth int) (*yaml.Node, error) {
	if depth == 0 {
		return nil, fmt.Errorf("nested deeper than %d levels", maxJSONDepth)
	}
	token, err := p.decoder.Token()
	if err != nil {
		return nil, err
	}
	end := int(p.decoder.InputOffset())
	p.line, p.offset = p.line+countLines(p.text[p.offset:end]), end
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null", Line: p.line}
	switch t := token.(type) {
	case json.Delim:
		n.Kind, n.Tag, n.Value = yaml.SequenceNode, "!!seq", ""
		if t == '{' {
			n.Kind, n.Tag = yaml.MappingNode, "!!map"
		}
		for p.decoder.More() || n.Kind == yaml.MappingNode && len(n.Content)%2 == 1 {
			child, err := p.value(depth - 1)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, child)
		}
		_, err = p.decoder.Token()
	case string:
		n.Tag, n.Value, n.Style = "!!str", t, yaml.DoubleQuotedStyle
	case json.Number:
		if n.Tag, n.Value = "!!int", t.String(); strings.ContainsAny(n.Value, ".eE") {
			n.Tag = "!!float"
		}
	case bool:
		n.Tag, n.Value = "!!bool", strconv.FormatBool(t)
	}
	return n, err
}
