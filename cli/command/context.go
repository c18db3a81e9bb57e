package command

import (
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/terminal"
)

// firstDemoCluster is the cluster that every demo has.
const firstDemoCluster = "east"

// KubernetesByFlag reports whether --context or --kubeconfig selects a Kubernetes cluster.
func (g *Globals) KubernetesByFlag() bool { return g.Kubernetes != Kubernetes{} && !g.contextIsDemo }

// selectDemoByContext lets --context select a cluster of the running demo, if the kubeconfig has no such context.
// g.Kubernetes keeps the name, so that a command that only acts on Kubernetes fails instead of using the current context.
func (g *Globals) selectDemoByContext() {
	name := g.Kubernetes.Context
	if name == "" || g.Kubernetes.Kubeconfig+g.Cluster+g.Admin != "" || g.config.Locate == nil || g.config.KubeconfigCluster == nil {
		return
	}
	if _, err := g.config.Locate(g.Dir, name); err == nil && g.config.KubeconfigCluster(g.Kubernetes) == "" {
		g.Cluster, g.contextIsDemo = name, true
	}
}

// DefaultContext returns the kubeconfig's current context if the command uses it because nothing else is selected, or "".
// A control plane on this machine and a running demo take precedence, so that a command meant for them never reaches Kubernetes.
func (g *Globals) DefaultContext() string {
	if g.KubernetesByFlag() || g.defaultContext == nil {
		return ""
	}
	return g.defaultContext()
}

func (g *Globals) findDefaultContext() string {
	demoCluster, socket := g.Selected()
	if demoCluster != "" || socket != "" || g.CredentialFile() != "" || g.meansDemo() || g.config.CurrentContext == nil {
		return ""
	}
	if _, err := os.Stat(g.config.DefaultSocket); !errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return g.config.CurrentContext()
}

// meansDemo reports whether --dir names a demo, or one is running.
func (g *Globals) meansDemo() bool {
	if g.dirByFlag || g.config.Locate == nil {
		return g.dirByFlag
	}
	_, err := g.config.Locate(g.Dir, firstDemoCluster)
	return err == nil
}

// HasCluster reports whether a flag, a variable or a default selects a cluster.
func (g *Globals) HasCluster() bool {
	demoCluster, socket := g.Selected()
	if demoCluster != "" || socket != "" || g.CredentialFile() != "" || g.InKubernetes() {
		return true
	}
	_, err := os.Stat(g.config.DefaultSocket)
	return err == nil
}

// OpenKubernetes opens the cluster for which [Globals.InKubernetes] holds. A command that runs for long keeps its context
// when the user switches to another.
func (g *Globals) OpenKubernetes() (Tunnel, error) {
	if name := g.DefaultContext(); name != "" {
		return g.config.Tunnel(Kubernetes{Context: name})
	}
	return g.config.Tunnel(g.Kubernetes)
}

// AnnounceDefaultContext names the [Globals.DefaultContext] on stderr, before a command changes something.
// It also names a demo cluster that --context has selected.
func (g *Globals) AnnounceDefaultContext() {
	if g.contextIsDemo {
		g.Printer.Progressf("using demo cluster %s", terminal.Clean(g.Cluster))
	}
	g.announce(g.DefaultContext())
}

// AnnounceCurrentContext does the same for a command that always acts on Kubernetes.
func (g *Globals) AnnounceCurrentContext() {
	if g.Kubernetes == (Kubernetes{}) && g.config.CurrentContext != nil {
		g.announce(g.config.CurrentContext())
	}
}

func (g *Globals) announce(name string) {
	if name != "" {
		g.Printer.Progressf("using kubeconfig context %s", terminal.Clean(name))
	}
}

// ReadsIstio adds --istio-namespace to a command that reads Istio's meshConfig.
func (g *Globals) ReadsIstio(c *cobra.Command) {
	c.Flags().StringSliceVar(&g.IstioNamespaces, "istio-namespace", nil,
		"`namespace` whose meshConfig and root certificate are Istio's; repeatable (default: istio-system and aks-istio-system)")
}

// KubeconfigCluster returns the kubeconfig's name for the selected cluster, or "" if the command does not act on Kubernetes.
func (g *Globals) KubeconfigCluster() string {
	if g.config.KubeconfigCluster == nil || !g.KubernetesByFlag() && g.DefaultContext() == "" {
		return ""
	}
	return g.config.KubeconfigCluster(g.Kubernetes)
}
