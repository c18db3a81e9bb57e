package envoy

import (
	"bytes"
	"io"
)

// quiet passes Envoy's output on, except for its warnings about use_proxy_proto. The agent sets that field on purpose
// (proxy/ondemand), and Envoy has no option that omits them. It holds no bytes back, so a crash loses none.
type quiet struct{ to io.Writer }

// Write never fails, because Envoy would then get EPIPE for every further line.
func (q *quiet) Write(p []byte) (int, error) {
	for line := range bytes.Lines(p) {
		expected := bytes.HasPrefix(line, []byte("envoy warning ")) && bytes.Contains(line, []byte("use_proxy_proto"))
		if !expected && q.to != nil {
			_, _ = q.to.Write(line)
		}
	}
	return len(p), nil
}
