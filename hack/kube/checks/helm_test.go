package checks

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// inRepository returns the absolute path of a file in the repository.
func inRepository(t testing.TB, path string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", "..", path))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// output runs a command that must succeed, and returns its standard output without the final newline.
func output(t testing.TB, command *exec.Cmd) string {
	t.Helper()
	var problems strings.Builder
	command.Stderr = &problems
	out, err := command.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", command.Args, err, out, &problems)
	}
	return strings.TrimSpace(string(out))
}

func helmProgram(t testing.TB) string {
	t.Helper()
	return output(t, exec.Command(inRepository(t, "hack/helm.sh")))
}

// helm runs Helm in the cluster's namespace isthmus-system.
func (c *cluster) helm(t testing.TB, args ...string) string {
	t.Helper()
	command := exec.Command(helmProgram(t), append([]string{"--kubeconfig", c.Kubeconfig, "--namespace", system}, args...)...)
	command.Env = append(command.Environ(), "KUBECACHEDIR="+filepath.Join(filepath.Dir(c.Kubeconfig), "helm-cache"))
	return output(t, command)
}
