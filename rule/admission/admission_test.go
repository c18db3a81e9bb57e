package admission

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

const client = "east.mesh/ns/shop/sa/web"

func TestGlobAgreesWithRegularExpressions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pattern, text := rapid.StringMatching(`[ab*]{0,5}`).Draw(t, "pattern"), rapid.StringMatching(`[ab]{0,5}`).Draw(t, "text")
		if want := regexp.MustCompile("^" + strings.ReplaceAll(pattern, "*", ".*") + "$").MatchString(text); glob(pattern, text) != want {
			t.Fatalf("glob(%q, %q) is not %t", pattern, text, want)
		}
	})
}

func TestEachVersionNeedsACounterpart(t *testing.T) {
	open, closed := Guard{}, Guard{Allow: "shop/nobody"}
	for _, c := range []struct {
		from, to []Guard
		want     string
	}{
		{[]Guard{open, closed}, []Guard{closed, open}, ""},
		{[]Guard{open}, []Guard{open, closed}, "shop/nobody"},
		{[]Guard{closed, open}, []Guard{closed}, "shop/nobody"},
	} {
		if got := Denies(&Summary{Guards: c.from}, &Summary{Guards: c.to}, client); got != c.want {
			t.Errorf("from %v to %v: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestNoClientMovesToAnUnreadableSummary(t *testing.T) {
	many := &Summary{Guards: []Guard{{Rules: make([]Rule, maxTerms+1)}}}
	for _, data := range [][]byte{
		[]byte("{"), []byte("{}"), []byte(`{"guards": [{"allow": "\u001b[2J", "rules": [{}]}]}`), many.Encode(), many.Public("west.mesh"),
	} {
		if Denies(Decode(data), Decode(data), client) == "" {
			t.Errorf("a client moves to %.60s", data)
		}
	}
}

func FuzzDecode(f *testing.F) {
	rule := Rule{Deny: "shop/a", Clients: []Clients{{Patterns: slices.Repeat([]string{strings.Repeat("*e", 14)}, maxTerms-2)}}}
	f.Add((&Summary{Guards: []Guard{{Rules: []Rule{rule}}}}).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if s := Decode(data); len(s.Key(client)) > maxTerms || strings.Contains(Denies(nil, s, client)+Denies(s, s, client), "\n") {
			t.Errorf("%q passes the limits", data)
		}
	})
}

func TestAdmitsSomeClientOfADomain(t *testing.T) {
	from := func(not bool, patterns ...string) []Clients { return []Clients{{Not: not, Patterns: patterns}} }
	for about, c := range map[string]struct {
		rule Rule
		want bool
	}{
		"allows one client":        {Rule{Clients: from(false, "east.mesh/ns/a/sa/b")}, true},
		"allows every cluster":     {Rule{Clients: from(false, "*.mesh/ns/a/sa/*")}, true},
		"allows one path":          {Rule{Condition: "path"}, true},
		"allows a third cluster":   {Rule{Clients: from(false, "north.mesh/ns/*/sa/*")}, false},
		"denies one path":          {Rule{Deny: "d", Condition: "path"}, true},
		"denies one client":        {Rule{Deny: "d", Clients: from(false, "east.mesh/ns/a/sa/b")}, true},
		"denies all but one":       {Rule{Deny: "d", Clients: from(true, "east.mesh/ns/a/sa/b")}, true},
		"denies all but its own":   {Rule{Deny: "d", Clients: from(true)}, false},
		"denies the whole cluster": {Rule{Deny: "d", Clients: from(false, "east.mesh/*")}, false},
	} {
		g := Guard{Rules: []Rule{c.rule}}
		if c.rule.Deny == "" {
			g.Allow = "a"
		}
		if got := (&Summary{Guards: []Guard{g}}).Admits("east.mesh"); got != c.want {
			t.Errorf("%s: got %t, want %t", about, got, c.want)
		}
	}
}

func TestRolloutIsNoPolicyGap(t *testing.T) {
	open, closed := Guard{}, Guard{Allow: "shop/nobody"}
	for _, c := range []struct {
		strict, open []Guard
		want         string
	}{
		{[]Guard{open, closed}, []Guard{closed, open}, ""},
		{[]Guard{open, closed}, []Guard{open}, ""},
		{[]Guard{closed}, []Guard{closed, open}, "shop/nobody"},
		{[]Guard{closed}, unknown().Guards, ""},
		{unknown().Guards, []Guard{closed}, ""},
		{unknown().Guards, []Guard{open}, "(too large to compare)"},
	} {
		if got := Gap(&Summary{Guards: c.strict}, &Summary{Guards: c.open}); got != c.want {
			t.Errorf("%v and %v: got %q, want %q", c.strict, c.open, got, c.want)
		}
	}
}
