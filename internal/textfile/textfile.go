// Package textfile decodes text as kubectl does: as UTF-8, unless a byte order mark declares UTF-16.
package textfile

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the text as UTF-8, without its byte order mark. Invalid bytes become U+FFFD, so that a comment in a legacy code
// page does no harm. Unless data is valid UTF-8, the caller must reject values that contain U+FFFD.
func Decode(data []byte) []byte {
	// The decoders replace what they cannot read, so there is no error.
	text, _, _ := transform.Bytes(transform.Chain(encoding.BOMOverride(transform.Nop), encoding.UTF8.NewDecoder()), data)
	return text
}

// Token returns the one line of printable text in data, without the white space around it.
func Token(data []byte) (string, error) {
	text := string(Decode(data))
	token := strings.TrimSpace(text)
	for _, r := range token {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			line := 1 + strings.Count(text[:strings.Index(text, token)], "\n")
			return "", fmt.Errorf("line %d: the token contains %+q, but must be one line of printable UTF-8 text", line, r)
		}
	}
	return token, nil
}
