// Command kube is every program of a Kubernetes cluster in one file: API server, controller manager, scheduler,
// kubelet, kube-proxy and kubectl. One file means one set of text pages in memory for all of them, which is
// what lets three clusters fit on a small machine. The program is chosen by the name it is called by, or else by
// its first argument, so symlinks to it stand in for the real ones.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"k8s.io/component-base/cli"
	_ "k8s.io/component-base/logs/json/register"
	_ "k8s.io/component-base/metrics/prometheus/clientgo"
	_ "k8s.io/component-base/metrics/prometheus/version"
	kubectl "k8s.io/kubectl/pkg/cmd"
	kubectlutil "k8s.io/kubectl/pkg/cmd/util"
	apiserver "k8s.io/kubernetes/cmd/kube-apiserver/app"
	controllermanager "k8s.io/kubernetes/cmd/kube-controller-manager/app"
	proxy "k8s.io/kubernetes/cmd/kube-proxy/app"
	scheduler "k8s.io/kubernetes/cmd/kube-scheduler/app"
	kubelet "k8s.io/kubernetes/cmd/kubelet/app"
)

// programs maps the upstream name of a program to what starts it. Only the chosen one is constructed: building a
// command registers its flags and metrics, which costs memory.
var programs = map[string]func() *cobra.Command{
	"kube-apiserver":          apiserver.NewAPIServerCommand,
	"kube-controller-manager": controllermanager.NewControllerManagerCommand,
	"kube-scheduler":          func() *cobra.Command { return scheduler.NewSchedulerCommand() },
	"kubelet":                 func() *cobra.Command { return kubelet.NewKubeletCommand(context.Background()) },
	"kube-proxy":              proxy.NewProxyCommand,
}

func main() {
	name := filepath.Base(os.Args[0])
	if name == "kube" && len(os.Args) > 1 {
		name = os.Args[1]
		os.Args = os.Args[1:]
	}
	switch name {
	case "kubectl":
		if err := cli.RunNoErrOutput(kubectl.NewDefaultKubectlCommand()); err != nil {
			kubectlutil.CheckErr(err)
		}
	default:
		build, ok := programs[name]
		if !ok {
			fmt.Fprintf(os.Stderr, "kube: error: no program %q\nkube: hint: call it as kube-apiserver, "+
				"kube-controller-manager, kube-scheduler, kubelet, kube-proxy or kubectl\n", name)
			os.Exit(64)
		}
		os.Exit(cli.Run(build()))
	}
}
