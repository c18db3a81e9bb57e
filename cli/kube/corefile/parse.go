package corefile

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/textfile"
)

// directive is one line of a Corefile, with the block that the line opens. At the top level it is a server block, a snippet or an import.
type directive struct {
	words []string // never empty; quotes are retained
	block []directive
}

// token matches a comment, a quoted word, a word or the end of a line.
var token = regexp.MustCompile(`#[^\n]*|"(?:\\(?s:.)|[^"\\])*"|[^\s#]+|\n`)

var errBraces = errors.New("its braces do not match")

func parse(text string) ([]directive, error) {
	open := []directive{{}} // the file, and the directives whose blocks are not closed yet
	var words []string
	endLine := func() {
		if inner := &open[len(open)-1]; len(words) > 0 {
			inner.block, words = append(inner.block, directive{words: words}), nil
		}
	}
	for _, t := range token.FindAllString(string(textfile.Decode([]byte(text))), -1) {
		switch {
		case t[0] == '#':
		case t == "\n":
			if len(words) > 0 && !strings.HasSuffix(words[len(words)-1], ",") { // after a comma, the list of zones continues
				endLine()
			}
		case t == "{":
			endLine()
			inner := &open[len(open)-1]
			if len(inner.block) == 0 {
				return nil, errBraces
			}
			last := inner.block[len(inner.block)-1]
			inner.block = inner.block[:len(inner.block)-1]
			open = append(open, last)
		case t == "}":
			if endLine(); len(open) == 1 {
				return nil, errBraces
			}
			outer := &open[len(open)-2]
			outer.block, open = append(outer.block, open[len(open)-1]), open[:len(open)-1]
		default:
			words = append(words, t)
		}
	}
	if endLine(); len(open) > 1 {
		return nil, errBraces
	}
	return open[0].block, nil
}

// named returns the directives that have one of the names.
func named(all []directive, names ...string) []directive {
	return slices.DeleteFunc(slices.Clone(all), func(d directive) bool { return !slices.Contains(names, d.words[0]) })
}

// anywhere reports whether a directive at any depth matches.
func anywhere(all []directive, match func(directive) bool) bool {
	return slices.ContainsFunc(all, func(d directive) bool { return match(d) || anywhere(d.block, match) })
}

func (d directive) format(indent string) string {
	text := indent + strings.Join(d.words, " ")
	if len(d.block) == 0 {
		return text + "\n"
	}
	text += " {\n"
	for _, inner := range d.block {
		text += inner.format(indent + "    ")
	}
	return text + indent + "}\n"
}

// splitAddress splits a server block's [SCHEME://]ZONE[:PORT]. The port retains its colon.
func splitAddress(word string) (zone, port string) {
	zone = strings.TrimPrefix(strings.Trim(word, `",`), "dns://")
	if i := strings.LastIndexByte(zone, ':'); i >= 0 {
		zone, port = zone[:i], zone[i:]
	}
	return strings.ToLower(strings.TrimSuffix(zone, ".")), port
}
