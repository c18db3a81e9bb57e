package hint

import (
	"fmt"
	"strings"
)

// This file says many names in few words.

// Several names the first of some, most at most, and how many there are beside.
func Several(names []string, most int) string {
	text := strings.Join(names[:min(len(names), most)], ", ")
	if more := len(names) - most; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
