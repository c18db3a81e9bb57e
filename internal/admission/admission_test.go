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
		if got := Denies(&Summary{c.from}, &Summary{c.to}, client); got != c.want {
			t.Errorf("from %v to %v: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestNoClientMovesToAnUnreadableSummary(t *testing.T) {
	many := &Summary{[]Guard{{Rules: make([]Rule, maxTerms+1)}}}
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
	f.Add((&Summary{[]Guard{{Rules: []Rule{rule}}}}).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if s := Decode(data); len(s.Key(client)) > maxTerms || strings.Contains(Denies(nil, s, client)+Denies(s, s, client), "\n") {
			t.Errorf("%q passes the limits", data)
		}
	})
}
