package dashboard

import (
	"cmp"

	"isthmus.dev/isthmus/cli/command"
)

// targetOf returns the flags with which another command reaches the same control plane. Paths mean nothing to the
// users of a shared dashboard, so they get only names.
func targetOf(g *command.Globals, shared bool) []string {
	var flags []string
	add := func(flag, value string, path bool) {
		if value != "" && (!path || !shared) {
			flags = append(flags, flag, value)
		}
	}
	cluster, socket := g.Selected()
	switch {
	case g.InKubernetes():
		add("--kubeconfig", g.Kubernetes.Kubeconfig, true)
		add("--context", g.Kubernetes.Context, false)
	case g.CredentialFile() != "":
		add("--credential", g.CredentialFile(), true)
	case cluster != "":
		add("--dir", cmp.Or(g.Dir, g.Env("ISTHMUS_DEMO_DIR")), true)
		add("--cluster", cluster, false)
	default:
		add("--admin", socket, true)
	}
	return flags
}
