// Package yamlstream splits a stream of YAML and JSON documents as kubectl does, and parses each into nodes that keep their lines.
//
// Apimachinery's reader converts every document to JSON, which loses the lines, and stops at the first malformed one. The
// tests of package config compare the two. The input is text from package textfile.
//
// No other package may call a YAML parser: the libraries limit neither nesting nor the bytes that aliases repeat. See [Reader].
package yamlstream

import (
	"bytes"
	"encoding/json"
	"iter"
)

// Document is one YAML document, one JSON value or one item of a list, not yet parsed.
type Document struct {
	Text []byte
	// Before is the number of lines in the stream before Text.
	Before int
	// JSON reports that Text is valid JSON. The YAML parser rejects some of that, such as the escapes \/ and \ud83d\ude80.
	JSON bool
	// item reports that Text is a YAML sequence whose only element is the document.
	item bool
	// firstOnly reports that Text may continue with more documents, which are ignored.
	firstOnly bool
	// padding is the number of empty lines that replace the items of a list. They cost the parser no memory.
	padding int
}

// Split returns the documents of a stream, except those that have only comments. Their line breaks are LF (YAML 1.2.2, section 5.4).
func Split(text []byte) iter.Seq[Document] {
	if bytes.ContainsRune(text, '\r') {
		text = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	}
	return func(yield func(Document) bool) {
		for before, part := range splitAtMarkers(text) {
			if !splitJSON(Document{Text: part, Before: before}, yield) {
				return
			}
		}
	}
}

// splitAtMarkers cuts text at the lines that start and end YAML documents, and returns each part with the number of lines
// before it. No other line may start with a marker (YAML 1.2.2, c-forbidden), so a syntax error affects only its own document.
// Directives stay with the document that follows them.
func splitAtMarkers(text []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		start, before := 0, 0 // of the current part
		at, number := 0, 0    // of the current line
		content, directive := false, false
		for line := range bytes.Lines(text) {
			end := at + len(line)
			switch {
			case startsWith(line, "---"):
				if line = line[3:]; !directive {
					if content && !yield(before, text[start:at]) {
						return
					}
					start, before, content = at, number, false
				}
				directive = false
			case startsWith(line, "..."):
				if content && !yield(before, text[start:at]) {
					return
				}
				start, before, content, directive, line = end, number+1, false, false, nil
			case line[0] == '%' && !content:
				directive, line = true, nil
			}
			content = content || !isBlank(line)
			at, number = end, number+1
		}
		if content {
			yield(before, text[start:])
		}
	}
}

// splitJSON yields the JSON values at the start of a part, and then whatever follows them as YAML.
func splitJSON(part Document, yield func(Document) bool) bool {
	rest := part.from(contentStart(part.Text))
	if !bytes.HasPrefix(rest.Text, []byte("{")) && !bytes.HasPrefix(rest.Text, []byte("[")) {
		return yield(part)
	}
	decoder, consumed := json.NewDecoder(bytes.NewReader(rest.Text)), 0
	for value := (json.RawMessage{}); decoder.Decode(&value) == nil; {
		end := int(decoder.InputOffset())
		rest = rest.from(end - len(value) - consumed)
		if !yield(Document{Text: rest.Text[:len(value)], Before: rest.Before, JSON: true}) {
			return false
		}
		rest, consumed = rest.from(len(value)), end
	}
	if consumed == 0 {
		return yield(part)
	}
	return contentStart(rest.Text) == len(rest.Text) || yield(rest)
}

// from returns the rest of the document after offset bytes.
func (d Document) from(offset int) Document {
	return Document{Text: d.Text[offset:], Before: d.Before + countLines(d.Text[:offset])}
}

// contentStart returns the offset of the first byte after a leading document marker, comments and white space.
func contentStart(text []byte) int {
	at := 0
	if startsWith(text, "---") {
		at = 3
	}
	for line := range bytes.Lines(text[at:]) {
		if !isBlank(line) {
			return at + len(line) - len(bytes.TrimLeft(line, " \t"))
		}
		at += len(line)
	}
	return at
}

// startsWith reports whether the first word of text is marker.
func startsWith(text []byte, marker string) bool {
	rest, ok := bytes.CutPrefix(text, []byte(marker))
	return ok && (len(rest) == 0 || bytes.IndexByte([]byte(" \t\r\n"), rest[0]) >= 0)
}

// isBlank reports whether a line has only white space or a comment.
func isBlank(line []byte) bool {
	line = bytes.TrimSpace(line)
	return len(line) == 0 || line[0] == '#'
}

func countLines(text []byte) int { return bytes.Count(text, []byte("\n")) }
