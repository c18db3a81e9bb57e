//go:build named

package checks

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/util/yaml"
)

// registryPort is below the ephemeral ports, so no other test's socket takes it.
const registryPort = "15990"

// startRegistry runs Debian's registry on the loopback address of the host and of each node, with one storage directory.
// It returns the environment of a user who has logged in.
func startRegistry(t *testing.T) []string {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "registry") // the nodes have their own /tmp
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	output(t, exec.Command(inRepository(t, "hack/registry.sh"), dir, registryPort))
	server := exec.CommandContext(t.Context(), filepath.Join(dir, "serve"))
	server.Stderr = t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // it was killed
	for _, c := range clusters {
		for _, n := range c.Nodes {
			c.background(t, c.Name+"/"+n.Name, server.Path)
		}
	}
	eventually(t, "the registry listens", func() error {
		conn, err := net.Dial("tcp", "127.0.0.1:"+registryPort)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	registry := "127.0.0.1:" + registryPort + "/isthmus"
	return []string{
		"REGISTRY=" + registry, "REGISTRY_USER=tester", "REGISTRY_PASSWORD=secret", "CURL_IMAGE=" + registry + "/tools:1",
		"DOCKER_CONFIG=" + dir, "SSL_CERT_DIR=" + dir + "/ca:/etc/ssl/certs", "HELM_CONFIG_HOME=" + dir, "HELM_CACHE_HOME=" + dir,
	}
}

// inClone is a page that runs in a new clone of the last commit, without the CLI of this checkout.
type inClone struct {
	page *exec.Cmd
	// terminal has the page's directory and environment. home has its log, scripts and commands.
	terminal
	home string
}

func pageInClone(t *testing.T, page, continuation string, env ...string) inClone {
	t.Helper()
	if *preloaded {
		t.Fatal("this test needs the flag -load-images=false; run its stage in kube.mk")
	}
	command, _ := pageCommand(t, page, continuation)
	home, clone := command.Dir, filepath.Join(t.TempDir(), "isthmus")
	output(t, exec.Command("git", "clone", "--quiet", inRepository(t, "."), clone))
	bin := filepath.Join(home, "bin")
	if err := errors.Join(os.Remove(filepath.Join(bin, "isthmus")), os.Symlink(helmProgram(t), filepath.Join(bin, "helm"))); err != nil {
		t.Fatal(err)
	}
	command.Dir, command.Env = clone, slices.Concat(command.Env, []string{"MAKEFLAGS="}, env)
	return inClone{command, terminal{clone, command.Env}, home}
}

// addScript makes such a file available to run_pages.
func (c inClone) addScript(t *testing.T, name string) {
	t.Helper()
	writeProgram(t, filepath.Join(c.home, "scripts"), name, pageScript(t, name))
}

func (c inClone) finish(t *testing.T) {
	t.Helper()
	err := c.page.Run()
	c.page.Dir = c.home
	finishPage(t, c.page, err)
}

// TestRegistry takes a user's path, and then a release's, from a clone through a registry with a password to running pods.
func TestRegistry(t *testing.T) {
	env := startRegistry(t)
	t.Run("guide", func(t *testing.T) {
		const onlyTheJoinPage = "#!/bin/bash\n[ \"$1\" = tasks/clusters.md ] || exit 0\n" + runPages
		c := pageInClone(t, "install.md", onlyTheJoinPage, env...)
		c.run(t, `mkdir .cache && sed "s/$(printf tester:secret | base64)/$(printf tester:wrong | base64)/" \
			"$DOCKER_CONFIG/config.json" >.cache/config.json && ! DOCKER_CONFIG=$PWD/.cache make push && test ! -e bin`,
			"cannot push to 127.0.0.1", "refused your credentials")
		c.run(t, fmt.Sprintf(`go run -C hack/images ./cmd/images make tools --name "$CURL_IMAGE" --work %q -o %[2]q &&
			go run -C hack/images/push . %[2]q`, imageWork(t), filepath.Join(c.home, "tools.tar")))
		c.finish(t)
		c.run(t, `test ! -e "$SCRIPTS/tasks/clusters.md"`)
	})
	t.Run("release", func(t *testing.T) {
		c := pageInClone(t, "install.md", runPages, append(env, "GITHUB_REF_NAME=v9.8.7", "MAKEFLAGS=TARGETS=linux/"+runtime.GOARCH)...)
		c.run(t, `git tag "$GITHUB_REF_NAME"`)
		writeProgram(t, filepath.Join(c.home, "bin"), "gh", "#!/bin/sh\necho \"$*\" >.cache/drafted\n")
		for _, script := range releaseSteps(t) {
			c.run(t, "set -e; unset DOCKER_CONFIG TAG; export LOGIN=$REGISTRY_USER:$REGISTRY_PASSWORD\n"+script)
		}
		c.addScript(t, "release.md")
		c.page.Args[2] = "run_pages release.md"
		c.finish(t)
	})
}

// releaseSteps returns the scripts of the release workflow's named steps. The others prepare its container.
func releaseSteps(t *testing.T) (scripts []string) {
	t.Helper()
	var workflow struct {
		Jobs map[string]struct {
			Steps []map[string]any `json:"steps"`
		} `json:"jobs"`
	}
	text, err := os.ReadFile(inRepository(t, ".github/workflows/release.yml"))
	if err := errors.Join(err, yaml.Unmarshal(text, &workflow)); err != nil {
		t.Fatal(err)
	}
	for _, step := range workflow.Jobs["release"].Steps {
		if script, ok := step["run"].(string); ok && step["name"] != nil {
			scripts = append(scripts, script)
		}
	}
	return scripts
}
