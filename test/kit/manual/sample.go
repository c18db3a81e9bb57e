package manual

import (
	"regexp"
	"strings"
)

var (
	// variable matches a word with a digit, and its unit of time: a count, a duration, an address or a generated name.
	variable = regexp.MustCompile(`[^\s",]*\d[^\s",]*( m?s\b)?`)
	word     = regexp.MustCompile(`\w+`)
)

// compareSample returns the command that compares one line of sample output, or "" if the line has no constant word.
// One line of the real output must have those words, in order.
func compareSample(line string) string {
	words := word.FindAllString(variable.ReplaceAllString(line, " "), -1)
	if len(words) == 0 {
		return ""
	}
	return "manual_sample " + quote(`\<`+strings.Join(words, `\>.*\<`)+`\>`) + " " + quote(line)
}
