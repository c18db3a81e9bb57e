// Package promparse parses untrusted PromQL. A short text can take hundreds of megabytes to parse, because the parser compiles
// its regular expressions, so the text is measured first.
package promparse

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/strutil"
)

const (
	// maxOperators limits the depth of an expression, and so the stack that evaluates it.
	maxOperators = 1000
	// maxPatterns limits the size of all regular expressions, in units of about one compiled instruction.
	maxPatterns = 50_000
	// unicodeClass is the size of a class such as \pL, which takes memory already when it is parsed.
	unicodeClass = 500
)

// New returns a parser that rejects oversized expressions and selectors.
func New() parser.Parser { return limited{parser.NewParser(parser.Options{})} }

type limited struct{ parser.Parser }

func (l limited) ParseExpr(text string) (parser.Expr, error) {
	if err := check(text); err != nil {
		return nil, err
	}
	return l.Parser.ParseExpr(text)
}

func (l limited) ParseMetricSelectors(texts []string) ([][]*labels.Matcher, error) {
	if err := check(strings.Join(texts, "\n")); err != nil {
		return nil, err
	}
	return l.Parser.ParseMetricSelectors(texts)
}

// check treats every string as a regular expression. It leaves syntax errors to the parser.
func check(text string) error {
	operators, patterns := 0, 0
	var item parser.Item
	for lexer := parser.Lex(text); item.Typ != parser.EOF && item.Typ != parser.ERROR; {
		lexer.NextItem(&item)
		if item.Typ == parser.STRING {
			pattern, _ := strutil.Unquote(item.Val)
			patterns += unicodeClass * strings.Count(strings.ToLower(pattern), `\p`)
			if patterns <= maxPatterns { // a matcher parses the first form, and label_replace the second
				patterns += max(patternSize(pattern), patternSize("(?:"+pattern+")"))
			}
		} else if item.Typ == parser.LEFT_PAREN || item.Typ.IsOperator() {
			operators++
		}
		if operators > maxOperators {
			return fmt.Errorf("the query has more than %d operators and parentheses; split it into several queries", maxOperators)
		} else if patterns > maxPatterns {
			return errors.New("the query's regular expressions are too large; use fewer groups, and * or + instead of counts such as {1000}")
		}
	}
	return nil
}

func patternSize(pattern string) int {
	re, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return 0
	}
	return size(re) * (1 + re.MaxCap()/16) // each thread of a match has a copy of all groups
}

func size(re *syntax.Regexp) int {
	n := max(1, len(re.Rune))
	for _, sub := range re.Sub {
		n += size(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(1, re.Min, re.Max)
	}
	return n
}
