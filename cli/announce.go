package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
)

// changing lists the commands that change a cluster. One that ends in a flag does so only with that flag.
// install, upgrade and uninstall name their context themselves.
var changing = []string{
	"apply", "delete", "log --level", "proxy log --level", "proxy-config log --level", "pc log --level", "dashboard --allow-writes",
	"viz dashboard --allow-writes",
	"admin credential create", "admin credential revoke", "observe credential", "observe credential revoke",
	"cluster block", "cluster confirm", "cluster drain", "cluster evict", "cluster grant", "cluster init", "cluster join", "cluster leave",
	"cluster set-gateway", "cluster token create", "cluster token revoke", "cluster unblock", "cluster undrain", "cluster ungrant",
	"spiffe link", "spiffe link accept", "spiffe link remove",
	"machine revoke", "machine token create", "machine token revoke",
	"route set-weight", "route undo", "secret create tls", "secret delete", "service export", "service unexport",
	"service drain", "service undrain",
	"trust abort", "trust authority backup", "trust authority recovery", "trust authority restore", "trust authority transfer",
	"trust resume", "trust root certify", "trust root csr", "trust root import", "trust root remove", "trust root retry", "trust rotate",
}

// announceContext makes the changing commands name the kubeconfig context that they use by default, before any confirmation.
func announceContext(root *cobra.Command, g *command.Globals) {
	for _, entry := range changing {
		path, flag, _ := strings.Cut(entry, " --")
		c, rest, err := root.Find(strings.Fields(path))
		if err != nil || len(rest) > 0 || c.RunE == nil { // the caller may have omitted a command group
			continue
		}
		run := c.RunE
		c.RunE = func(c *cobra.Command, args []string) error {
			if flag == "" || c.Flags().Changed(flag) {
				g.AnnounceDefaultContext()
			}
			return run(c, args)
		}
	}
}
