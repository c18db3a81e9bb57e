package checks

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

var fence = regexp.MustCompile("(?s)```sh\n(.*?)```")

// TestGuide runs the commands of the guide to Kubernetes as they stand there, in one shell, and looks that nothing is left.
func TestGuide(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "guides", "kubernetes.md"))
	if err != nil {
		t.Fatal(err)
	}
	var script strings.Builder
	for _, block := range fence.FindAllStringSubmatch(string(text), -1) {
		script.WriteString(block[1])
	}
	root := t.TempDir()
	programs, err := kubelab("build")
	if err != nil {
		t.Fatal(err)
	}
	config := api.NewConfig()
	for i, name := range []string{"east", "west"} {
		own, err := clientcmd.LoadFromFile(clusters[i].Kubeconfig)
		if err != nil {
			t.Fatal(err)
		}
		config.Contexts[name] = own.Contexts[own.CurrentContext]
		maps.Copy(config.Clusters, own.Clusters)
		maps.Copy(config.AuthInfos, own.AuthInfos)
	}
	if err := clientcmd.WriteToFile(*config, filepath.Join(root, "config")); err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(root, "bin")
	if err := os.Mkdir(bin, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, program := range map[string]string{"isthmus": os.Getenv("ISTHMUS"), "kubectl": filepath.Join(strings.TrimSpace(programs), "kubectl")} {
		if err := os.Symlink(program, filepath.Join(bin, name)); err != nil {
			t.Fatal(err)
		}
	}
	const preamble = `set -o pipefail
PS4='+ ${SECONDS}s ' # when each command begins
grep() { tee /dev/stderr | command grep "$@"; } # what is looked through is seen, too
`
	command := exec.CommandContext(t.Context(), "bash", "-exc", preamble+script.String())
	command.Dir = root
	command.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "KUBECONFIG="+filepath.Join(root, "config"), "KUBECACHEDIR="+filepath.Join(root, "cache"), "REGISTRY=isthmus.local", "TAG=1")
	out, err := command.CombinedOutput()
	if err != nil {
		t.Errorf("the guide's commands: %v\n%s", err, out)
		for _, c := range clusters[:2] {
			if _, err := c.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m"); err != nil {
				t.Log(err)
			}
		}
		return
	}
	t.Logf("%s", out)
	for _, c := range clusters[:2] {
		c.leavesNothing(t)
	}
}
