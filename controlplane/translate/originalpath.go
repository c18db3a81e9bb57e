package translate

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/rule"
)

// The listener of a server's sidecar removes originalPathHeader, so the path also travels in rewrittenHeader. Only the routes of
// workloads that get rewritten requests restore it, so that others spend no CPU on it. No application or external client can send
// either header, because its proxy removes all that have Envoy's prefix.
const (
	originalPathHeader = envoyHeaders + "original-path"
	rewrittenHeader    = envoyHeaders + "rewritten-from"
)

var (
	setOriginalPath = rule.Encode(&routev3.Route{RequestHeadersToAdd: copyHeader(":path", originalPathHeader)})
	setRewritten    = rule.Encode(&routev3.Route{RequestHeadersToAdd: copyHeader(":path", rewrittenHeader)})
)

func copyHeader(from, to string) []*corev3.HeaderValueOption {
	return []*corev3.HeaderValueOption{{
		Header: &corev3.HeaderValue{Key: to, Value: "%REQ(" + from + ")%"}, AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
	}}
}

// writeOriginalPath makes a route record the path that it rewrites. Envoy adds headers before it rewrites.
func (r *Linked) writeOriginalPath(l *linker) {
	if r.pathless || !RewritesPath(r.Rule) {
		return
	}
	l.fragment(setOriginalPath)
	if !r.leaves() {
		l.fragment(setRewritten)
	}
}
