// Package crds has the definitions of the APIs that Isthmus reads: Istio's, that of Multi-Cluster Services, the Gateway API, and its own. `make gen` copies
// them from where they are kept.
package crds

import (
	"embed"
	"strings"
)

//go:embed *.yaml
var files embed.FS

// All are YAML documents.
func All() []byte {
	var out strings.Builder
	for _, name := range []string{"isthmus.yaml", "mcs.yaml", "istio.yaml", "gateway.yaml"} {
		text, err := files.ReadFile(name)
		if err != nil {
			panic(err) // it is embedded above
		}
		out.WriteString("---\n")
		out.Write(text)
	}
	return []byte(out.String())
}
