package adminjson

import (
	"fmt"
	"strings"
	"testing"
)

func TestOf(t *testing.T) {
	id := func(s string) string { return s[:1] }
	parent := func(s string) string { return strings.TrimSpace(s[1:]) }
	for why, test := range map[string]struct {
		all  []string // each with its parent
		want string
	}{
		"nothing":                    {nil, ""},
		"children are below parents": {[]string{"ca", "a ", "ba", "dc"}, "0a 1c 2d 1b"},
		"a parent that is not there": {[]string{"bx", "ab"}, "0b 1a"},
		"a circle":                   {[]string{"ab", "ba", "c "}, "0c 0a 1b"},
		"its own parent":             {[]string{"aa"}, "0a"},
	} {
		var got []string
		for depth, one := range Outline(test.all, id, parent) {
			got = append(got, fmt.Sprint(depth, id(one)))
		}
		if text := strings.Join(got, " "); text != test.want {
			t.Errorf("%s: got %q, want %q", why, text, test.want)
		}
	}
	for range Outline([]string{"a ", "ba", "cb"}, id, parent) {
		break // ends all
	}
}
