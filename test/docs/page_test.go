package docs

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"unicode"

	"github.com/google/go-cmp/cmp"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	markdownhtml "github.com/yuin/goldmark/v2/renderer/html"
	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// page holds the link targets and the anchors of one Markdown file.
type page struct {
	links   []string
	anchors map[string]bool
}

// parsePage renders Markdown to HTML first, so that raw HTML and Markdown syntax are read alike.
func parsePage(source []byte) (*page, error) {
	tree := parser.New(parser.WithExtensions(extension.NewGFMParser())).Parse(source)
	renderer := markdownhtml.New(markdownhtml.WithUnsafe(), markdownhtml.WithExtensions(extension.NewGFMHTMLRenderer()))
	var rendered bytes.Buffer
	if err := renderer.Render(&rendered, source, tree); err != nil {
		return nil, fmt.Errorf("render Markdown: %w", err)
	}
	document, err := html.Parse(&rendered)
	if err != nil {
		return nil, fmt.Errorf("parse rendered Markdown: %w", err)
	}
	p := &page{anchors: map[string]bool{}}
	for node := range document.Descendants() {
		switch node.DataAtom {
		case atom.H1, atom.H2, atom.H3, atom.H4, atom.H5, atom.H6:
			p.addHeading(textOf(node))
		}
		for _, attribute := range node.Attr {
			switch attribute.Key {
			case "href", "src":
				p.links = append(p.links, attribute.Val)
			case "id", "name":
				p.anchors[attribute.Val] = true
			}
		}
	}
	return p, nil
}

// addHeading adds a heading's anchor. Like GitHub, it numbers repeated ones from 1.
func (p *page) addHeading(text string) {
	base := slug(text)
	anchor := base
	for n := 1; p.anchors[anchor]; n++ {
		anchor = fmt.Sprintf("%s-%d", base, n)
	}
	p.anchors[anchor] = true
}

// slug follows GitHub's rules: lower case, a hyphen for each space, and no punctuation except hyphens and underscores.
func slug(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ' || r == '-':
			return '-'
		case unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit, unicode.Pc):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}

func textOf(node *html.Node) string {
	var text strings.Builder
	for child := range node.Descendants() {
		if child.Type == html.TextNode {
			text.WriteString(child.Data)
		}
	}
	return text.String()
}

func TestAnchorsFollowGitHubRules(t *testing.T) {
	for _, c := range []struct {
		reason, markdown string
		want             []string
	}{
		{"lower case with hyphens", "# Root CA rotation", []string{"root-ca-rotation"}},
		{"punctuation is dropped", "## HTTP/3: what's new?", []string{"http3-whats-new"}},
		{"spaces around dropped punctuation remain", "## A & B", []string{"a--b"}},
		{"markup is dropped, its text stays", "## `no_rotation` and [*links*](x.md) --force", []string{"no_rotation-and-links---force"}},
		{"other scripts stay", "## 打开仪表板（演示）", []string{"打开仪表板演示"}},
		{"repeated headings are numbered", "# A\n# A 1\n# A\n# A", []string{"a", "a-1", "a-2", "a-3"}},
		{"underlined headings count", "Title\n=====", []string{"title"}},
		{"HTML anchors count", `<a id="One"></a> <a name="two"></a>`, []string{"One", "two"}},
		{"shell comments are not headings", "```sh\n# one\n```\n<!-- test\n\n# two\n-->", nil},
	} {
		t.Run(c.reason, func(t *testing.T) {
			p, err := parsePage([]byte(c.markdown))
			if err != nil {
				t.Fatal(err)
			}
			want := map[string]bool{}
			for _, anchor := range c.want {
				want[anchor] = true
			}
			if diff := cmp.Diff(want, p.anchors); diff != "" {
				t.Errorf("anchors of %q (-want +got):\n%s", c.markdown, diff)
			}
		})
	}
}
