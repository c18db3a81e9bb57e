package cluster

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/exit"
)

// caFlags say who signs for a cluster's workloads.
type caFlags struct{ ca, socket string }

func (f *caFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.ca, "ca", "isthmus", "CA that issues this cluster's workload certificates: isthmus or spire")
	c.Flags().StringVar(&f.socket, "spire-socket", "", "with --ca spire: the admin socket of this cluster's SPIRE server")
}

// spire is SPIRE's socket, as a control plane finds it; "" if it signs itself.
func (f *caFlags) spire() (string, error) {
	switch {
	case f.ca != "isthmus" && f.ca != "spire":
		return "", exit.Usagef("--ca %s: must be isthmus or spire", f.ca)
	case f.ca == "spire" && f.socket == "":
		return "", exit.Usagef("--ca spire needs --spire-socket PATH, the admin socket of this cluster's SPIRE server")
	case f.ca == "isthmus" && f.socket != "":
		return "", exit.Usagef("--spire-socket requires --ca spire")
	case f.socket == "":
		return "", nil
	}
	return filepath.Abs(f.socket)
}
