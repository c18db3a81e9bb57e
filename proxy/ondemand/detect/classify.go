package detect

import (
	"bytes"
	"slices"
	"strings"
)

// protocol is what the first bytes of a connection show.
type protocol int

const (
	undecided protocol = iota
	isOpaque
	isHTTP
	isTLS
)

// maxLine is the longest request line that Envoy accepts, in bytes.
const maxLine = 64 << 10

// methods are those that Envoy's HTTP/1 codec accepts. It would respond 400 to any other, so those pass as TCP.
var methods = strings.Fields(`GET POST PUT DELETE HEAD OPTIONS PATCH CONNECT TRACE QUERY ACL BIND CHECKOUT COPY LINK LOCK MERGE
	MKACTIVITY MKCALENDAR MKCOL MOVE M-SEARCH NOTIFY PROPFIND PROPPATCH PURGE REBIND REPORT SEARCH SOURCE SUBSCRIBE UNBIND
	UNLINK UNLOCK UNSUBSCRIBE`)

// classify reads the first bytes of a connection. More bytes never change a result other than undecided.
func classify(first []byte) protocol {
	if found := startsWith(first, isTLS, "\x16\x03"); found != isOpaque {
		return found
	}
	if found := startsWith(first, isHTTP, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"); found != isOpaque {
		return found
	}
	// Servers ignore empty lines before a request (RFC 9112, section 2.2).
	found := requestLine(bytes.TrimLeft(first[:min(len(first), maxLine)], "\r\n"))
	if found == undecided && len(first) >= maxLine {
		return isOpaque
	}
	return found
}

func requestLine(line []byte) protocol {
	method, rest, complete := bytes.Cut(line, []byte(" "))
	if !slices.ContainsFunc(methods, func(m string) bool {
		return m == string(method) || !complete && len(method) < len(m) && m[:len(method)] == string(method)
	}) {
		return isOpaque
	}
	target, version, complete := bytes.Cut(bytes.TrimLeft(rest, " "), []byte(" "))
	switch {
	case slices.ContainsFunc(target, func(b byte) bool { return b < ' ' }):
		return isOpaque
	case !complete:
		return undecided
	}
	return startsWith(bytes.TrimLeft(version, " "), isHTTP, "HTTP/1.1\r\n", "HTTP/1.0\r\n", "HTTP/1.1\n", "HTTP/1.0\n")
}

// startsWith returns match if data starts with one of the prefixes, and undecided if it still could.
func startsWith(data []byte, match protocol, prefixes ...string) protocol {
	found := isOpaque
	for _, prefix := range prefixes {
		switch n := min(len(data), len(prefix)); {
		case string(data[:n]) != prefix[:n]:
		case n == len(prefix):
			return match
		default:
			found = undecided
		}
	}
	return found
}
