package untrusted

import "strings"

// Clip shortens a text that may repeat a value of any length to so many bytes, without half a letter at the end, and marks that it did.
func Clip(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}
