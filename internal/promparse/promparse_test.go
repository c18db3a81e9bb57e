package promparse

import (
	"slices"
	"strings"
	"testing"
)

func TestOversizedTextIsRejected(t *testing.T) {
	matching := func(pattern string) string { return "up{a=~`" + pattern + "`}" }
	replacing := func(pattern string) string { return "label_replace(up, 'a', '', 'b', `" + pattern + "`)" }
	for text, accepted := range map[string]bool{
		matching(strings.Repeat("reviews|details|", 2000)):     true,
		matching(`\pL+-[a-z0-9]{1,63}`):                        true,
		strings.Repeat("sum(up) + ", 200) + "1":                true,
		matching(strings.Repeat(".{1000}", 1000)):              false,
		matching(strings.Repeat(`\PL`, 2000)):                  false,
		replacing(strings.Repeat("(a?)", 2000)):                false,
		replacing(")" + strings.Repeat(".{1000}", 1000) + "("): false,
		strings.Repeat("-", 8000) + "up":                       false,
	} {
		if _, err := New().ParseExpr(text); (err == nil) != accepted {
			t.Errorf("%.60s: %v", text, err)
		}
	}
	if _, err := New().ParseMetricSelectors(slices.Repeat([]string{matching(".{1000}") + " #"}, 100)); err == nil {
		t.Error("selectors are not limited together")
	}
}
