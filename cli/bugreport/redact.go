package bugreport

import (
	"cmp"
	"encoding/base64"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// This file removes keys, tokens and values that may be secret from logs and configuration.
//
// It works in three ways. In a document, it removes the values of fields that hold arbitrary user data, such as headers and
// environment variables. In any text, it removes what has the form of a secret or follows the name of one. And it remembers
// the secrets that it has removed from configuration, to find them in logs too. When in doubt, it removes too much.

// redactedMark replaces what was removed.
const redactedMark = "[redacted]"

const (
	// A shorter value would match unrelated text. A longer one is found by its form.
	minKnownLength, maxKnownLength = 8, 1024
	maxKnown                       = 8192

	secretWords = `token|secret|passw(?:or)?d|passphrase|credential|authorization|cookie|` +
		`(?:api|access|private)[-_]?key|[-_]pin|headers|[-_]command`
	// A quoted value may itself be inside a quoted string.
	anyValue = `\\"(?:[^\\]|\\[^"])*\\"|"(?:[^"\\]|\\.)*"|'[^']*'|(?:(?:bearer|basic) +)?[^\s"']+`
)

var (
	secretName = regexp.MustCompile(`(?i)` + secretWords + `|key|auth|^pin$`)
	// assignment matches NAME=VALUE, NAME: VALUE and --NAME VALUE. The groups are all before the value, and the value.
	assignment = regexp.MustCompile(`(?i)((?:(?:` + secretWords + `|\bpin)\\?["']?(?:=|: *)|` +
		`--(?:[\w-]*(?:` + secretWords + `)|pin) +))(` + anyValue + `)`)
	// prose matches an error such as "read the secret: permission denied".
	prose = regexp.MustCompile(`^[a-z]+: [a-z]{1,12}$`)

	privateKey = regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY-----(?:[A-Za-z0-9+/=\r\n]|\\+[nr])*(?:-----END [A-Z ]*PRIVATE KEY-----)?`)
	// keyEnd matches the last line of a key whose start is missing. It may be too short to look random.
	keyEnd = regexp.MustCompile(`[A-Za-z0-9+/=]*\s*-----END [A-Z ]*PRIVATE KEY-----`)
)

// forms are the secrets that a line's text identifies. An expression runs only on a line that contains one of its triggers,
// which keeps large logs fast.
var forms = []struct {
	triggers    []string
	pattern     *regexp.Regexp
	replacement string
}{
	// Tokens of Isthmus and of Vault, and JWTs.
	{[]string{"1.", "2.", "hv", "eyj"}, regexp.MustCompile(`\b(?:isth[a-z]?\d\.|hv[sbr]\.|eyJ)[\w.~+/=-]{8,}`), redactedMark},
	// The passphrase of a recovery file.
	{[]string{"-"}, regexp.MustCompile(`\b[a-z2-7]{4}(?:-[a-z2-7]{4}){7}\b`), redactedMark},
	{[]string{"bearer "}, regexp.MustCompile(`(?i)(bearer +)[\w.~+/=-]{8,}`), "${1}" + redactedMark},
	// The user, the query and the fragment of a URL.
	{[]string{"@"}, regexp.MustCompile(`://[^/\s"']+@`), "://" + redactedMark + "@"},
	{[]string{"?", "#"}, regexp.MustCompile(`([\w/][?#])[\w.%-]+=[^\s"'\\]*`), "${1}" + redactedMark},
	// A header in Envoy's debug log.
	{[]string{"', '"}, regexp.MustCompile(`('[\w-]+', ').*'`), "${1}" + redactedMark + "'"},
}

var assignmentTriggers = []string{"token", "secret", "pass", "credential", "authorization", "cookie", "key", "pin", "headers", "command"}

// Redactor removes secrets. The zero value is ready for use, by one goroutine.
type Redactor struct {
	known    map[string]bool
	replacer *strings.Replacer // of known; nil after a change
}

// Variable remembers the value of an environment variable, a header or a flag, if its name or its form suggests a secret.
func (r *Redactor) Variable(name, value string) {
	if secretName.MatchString(name) || looksLikeKey(value) {
		r.remember(value)
	}
}

// looksLikeKey accepts API keys and UUIDs, but not the names of hosts and pods, which must remain in the logs.
func looksLikeKey(value string) bool {
	const digits = "0123456789"
	isName := strings.ContainsAny(value, " ./:%") || strings.Count(value, "-") > 1 && strings.Trim(value, digits+"abcdef-") != ""
	return len(value) >= 16 && !isName && strings.ContainsAny(value, digits) && strings.Trim(value, digits) != ""
}

// remember stores a value, its base64 form, and the last word of each item of a list such as "authorization=Bearer TOKEN".
func (r *Redactor) remember(value string) {
	values := []string{value}
	for item := range strings.SplitSeq(value, ",") {
		item = strings.TrimRight(strings.ReplaceAll(item, "%20", " "), "= ")
		values = append(values, item[strings.LastIndexAny(item, " =")+1:])
	}
	for _, v := range values {
		isName := strings.HasPrefix(v, "/") || strings.HasPrefix(v, "x-") // of a file or a header
		if len(v) < minKnownLength || len(v) > maxKnownLength || isName || r.known[v] || strings.Contains(v, redactedMark) ||
			len(r.known) >= maxKnown {
			continue
		}
		if r.known == nil {
			r.known = map[string]bool{}
		}
		r.known[v], r.known[base64.RawStdEncoding.EncodeToString([]byte(v))] = true, true
		r.replacer = nil
	}
}

// Options redacts a command line, and remembers the secrets in it.
func (r *Redactor) Options(text string) string {
	for _, match := range assignment.FindAllStringSubmatch(text, -1) {
		if !namesSecretObject(strings.TrimRight(text[:strings.Index(text, match[0])]+match[1], "= ")) {
			r.remember(strings.Trim(match[2], `\"'`))
		}
	}
	return redactForms(text)
}

// Text redacts a log or any other text.
func (r *Redactor) Text(text string) string {
	if r.replacer == nil {
		var pairs []string
		longestFirst := func(a, b string) int { return cmp.Compare(len(b), len(a)) }
		for _, value := range slices.SortedFunc(maps.Keys(r.known), longestFirst) {
			pairs = append(pairs, value, redactedMark)
		}
		r.replacer = strings.NewReplacer(pairs...)
	}
	return r.replacer.Replace(redactForms(text)) // in this order, because a replacement could break up a longer secret
}

func redactForms(text string) string {
	if strings.Contains(text, "PRIVATE KEY-----") {
		text = keyEnd.ReplaceAllLiteralString(privateKey.ReplaceAllLiteralString(text, redactedMark), redactedMark)
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#\t0x") { // a frame of a Go profile, whose function name may look random
			out.WriteString(line)
			continue
		}
		lower := strings.ToLower(line)
		has := func(trigger string) bool { return strings.Contains(lower, trigger) }
		for _, form := range forms {
			if slices.ContainsFunc(form.triggers, has) {
				line = form.pattern.ReplaceAllString(line, form.replacement)
			}
		}
		if slices.ContainsFunc(assignmentTriggers, has) {
			line = redactAssignments(line)
		}
		writeWithoutRandom(&out, line)
	}
	return out.String()
}

func redactAssignments(line string) string {
	var out strings.Builder
	done := 0
	for _, at := range assignment.FindAllStringSubmatchIndex(line, -1) {
		start, value, end := at[0], at[4], at[5]
		inSentence := start > 1 && line[start-1] == ' ' && line[start-2] != ' ' && strings.HasPrefix(line[end:], " ")
		if inSentence && prose.MatchString(line[start:end]) {
			continue
		}
		out.WriteString(line[done:value] + redactedMark)
		done = end
	}
	return out.String() + line[done:]
}

// writeWithoutRandom copies a line without the runs of base64 or base32 characters that look random.
func writeWithoutRandom(out *strings.Builder, line string) {
	isEncoding := func(c rune) bool {
		return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '+' || c == '/' || c == '_' || c == '-'
	}
	for line != "" {
		end := strings.IndexFunc(line, func(c rune) bool { return !isEncoding(c) })
		if end < 0 {
			end = len(line)
		}
		if looksRandom(line[:end]) {
			out.WriteString(redactedMark)
		} else {
			out.WriteString(line[:end])
		}
		next := min(end+1, len(line))
		out.WriteString(line[end:next])
		line = line[next:]
	}
}

// looksRandom tells base64 from names by the share of capitals, which is about 40% in base64. Hexadecimal text is not
// random in this sense, because fingerprints and trace IDs are needed.
func looksRandom(run string) bool {
	const shortest, shortestWithoutDigit, base32Token = 22, 32, 26 // the last is the length of crypto/rand.Text
	if len(run) < shortest {
		return false
	}
	var upper, lower, digits int
	for _, c := range []byte(run) {
		switch {
		case 'A' <= c && c <= 'Z':
			upper++
		case 'a' <= c && c <= 'z':
			lower++
		case '0' <= c && c <= '9':
			digits++
		}
	}
	if len(run) == base32Token && upper+digits == len(run) {
		return true
	}
	atLeast := func(count, percent int) bool { return count*100 >= len(run)*percent }
	return atLeast(lower, 10) && (digits > 0 && atLeast(upper, 12) || len(run) >= shortestWithoutDigit && atLeast(upper, 22))
}
