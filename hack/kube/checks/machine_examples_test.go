//go:build mesh

package checks

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestMachineExamples runs the manual's examples for machines, beside a Kubernetes cluster.
func TestMachineExamples(t *testing.T) {
	all := newMachines(t, clusters[0])
	cp := all.up(t, "cp", "--enable", "nginx")
	all.up(t, "web", "--enable", "nginx")
	all.up(t, "billing-1", "--enable", "nginx", "--gateway", clusters[0].Nodes[0].Link) // a node routes to the pods
	command, _ := pageCommand(t, "install.md", "")
	command.Args[2], command.Env = pageScript(t, "machines.md"), append(command.Env, "CP="+cp.address)
	enter := inRepository(t, "hack/machines/machines.sh") + " " + strings.Join(all.command("exec").Args[1:], " ")
	writeProgram(t, filepath.Join(command.Dir, "bin"), "ssh", "#!/bin/sh\nhost=$1\nshift\nexec "+enter+` "$host" -- bash -c "$*"`)
	finishPage(t, command, command.Run())
}
