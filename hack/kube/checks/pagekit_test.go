package checks

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

// Helpers that run the manual's pages in a lab.

// runPages is the command by which a page continues with others. Pages end with their cleanup (uninstall, leave), so
// a hidden block calls it at the point where a reader turns to the next page. It deletes each script that passed.
const runPages = `#!/bin/bash
set -e
for page; do
  bash -c "$(<"$SCRIPTS/$page")" "docs/$page"
  rm "$SCRIPTS/$page"
done
`

// helmPage is the alternative to install.md. TestRestrictive runs it.
const helmPage = "install-helm.md"

// pageCommand returns the command that runs a page in a new directory with the examples, and all Kubernetes pages.
// continuation is the script of the command run_pages.
func pageCommand(t *testing.T, page, continuation string) (*exec.Cmd, []string) {
	t.Helper()
	root := t.TempDir()
	scripts := filepath.Join(root, "scripts")
	pages := writePageScripts(t, scripts)
	script, err := os.ReadFile(filepath.Join(scripts, page))
	if err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(root, "log")) // not a pipe, which a page's background job would hold open
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	if err := os.CopyFS(filepath.Join(root, "examples"), os.DirFS(inRepository(t, "examples"))); err != nil {
		t.Fatal(err)
	}
	bin := writePageCommands(t, filepath.Join(root, "bin"), continuation)
	if *preloaded { // TestRegistry runs the real one
		writeProgram(t, bin, "make", "#!/bin/sh\n")
	}
	command := exec.CommandContext(t.Context(), "bash", "-c", string(script), "docs/"+page)
	command.Dir, command.Stdout, command.Stderr = root, log, log
	command.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "SCRIPTS="+scripts,
		"KUBECONFIG="+writeContexts(t, filepath.Join(root, "config")), "KUBECACHEDIR="+filepath.Join(root, "cache"),
		"REGISTRY=isthmus.local", "TAG=1", "CURL_IMAGE=isthmus.local/tools:1", "MANUAL_DOCS="+inRepository(t, "docs"))
	return command, pages
}

// finishPage logs the output of a page's command and checks that the page left nothing. If the command failed,
// finishPage cleans up and returns false.
func finishPage(t *testing.T, command *exec.Cmd, failure error) bool {
	t.Helper()
	out, err := os.ReadFile(filepath.Join(command.Dir, "log"))
	t.Logf("%s", out)
	if err = errors.Join(failure, err); err != nil {
		t.Errorf("the manual's commands: %v", err)
	}
	for _, c := range clusters[:2] {
		if err == nil {
			c.leavesNothing(t)
			continue
		}
		c.diagnose(t)
		c.kubectl(t, "delete", "namespace", "shop", "plain", "--ignore-not-found", "--wait=false")
		if _, err := c.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m"); err != nil {
			t.Log(err)
		}
	}
	return err == nil
}

// writePageScripts writes the script of each Kubernetes page below dir, and returns the pages' paths below docs.
func writePageScripts(t *testing.T, dir string) (pages []string) {
	t.Helper()
	repository := filepath.Join("..", "..", "..")
	program := filepath.Join(t.TempDir(), "script")
	output(t, exec.CommandContext(t.Context(), "go", "build", "-C", repository, "-o", program, "./test/kit/manual/script"))
	docs := os.DirFS(filepath.Join(repository, "docs"))
	err := fs.WalkDir(docs, ".", func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}
		text, err := fs.ReadFile(docs, page)
		if err != nil || !bytes.HasPrefix(text, []byte("<!-- runs on: kubernetes -->")) {
			return err
		}
		command := exec.CommandContext(t.Context(), program, "kubernetes", "docs/"+page)
		command.Dir, command.Stderr = repository, t.Output()
		script, err := command.Output()
		if err != nil {
			return err
		}
		pages = append(pages, page)
		file := filepath.Join(dir, page)
		return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, script, 0o644))
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

// writePageCommands fills dir with the commands that pages call, and returns it.
func writePageCommands(t *testing.T, dir, continuation string) string {
	t.Helper()
	programs, err := kubelab("build")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(
		os.Mkdir(dir, 0o755),
		os.Symlink(os.Getenv("ISTHMUS"), filepath.Join(dir, "isthmus")),
		os.Symlink(filepath.Join(strings.TrimSpace(programs), "kubectl"), filepath.Join(dir, "kubectl")),
		os.WriteFile(filepath.Join(dir, "run_pages"), []byte(continuation), 0o755),
	); err != nil {
		t.Fatal(err)
	}
	return dir
}

func writeProgram(t *testing.T, dir, name, script string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
}

// writeContexts writes a kubeconfig in which the lab's first two clusters are east and west, and returns its path.
func writeContexts(t *testing.T, path string) string {
	t.Helper()
	config := api.NewConfig()
	for i, name := range []string{"east", "west"}[:min(2, len(clusters))] {
		own, err := clientcmd.LoadFromFile(clusters[i].Kubeconfig)
		if err != nil {
			t.Fatal(err)
		}
		config.Contexts[name] = own.Contexts[own.CurrentContext]
		maps.Copy(config.Clusters, own.Clusters)
		maps.Copy(config.AuthInfos, own.AuthInfos)
	}
	if err := clientcmd.WriteToFile(*config, path); err != nil {
		t.Fatal(err)
	}
	return path
}

const dashboardPage = "tasks/dashboard-shared.md"

// teamsPage and movePage run as a user with only namespace permissions, so TestGuide does not run them.
const teamsPage, movePage = "tasks/teams.md", "tasks/move-service.md"

// databasePage needs MongoDB and a link to cut, so TestGuide does not run it.
const databasePage = "tasks/database.md"

func unless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// gitOpsPage needs three clusters of its own, so TestGuide does not run it.
const gitOpsPage = "tasks/gitops.md"

// runWithCheckpoints starts a page. The function that it returns waits for the page's next checkpoint, and acts there.
func runWithCheckpoints(t *testing.T, command *exec.Cmd) func(name string, do func()) {
	t.Helper()
	reached, reach, err := os.Pipe()
	resumed, resume, err2 := os.Pipe()
	command.Env, command.ExtraFiles = append(command.Env, "MANUAL_PATIENCE=300"), []*os.File{reach, resumed}
	written := os.WriteFile(filepath.Join(command.Dir, "bin", "checkpoint"), []byte(checkpointCommand), 0o755)
	if err := errors.Join(err, err2, written, command.Start(), reach.Close(), resumed.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = errors.Join(resume.Close(), command.Wait(), reached.Close()) // a page that failed has missed a checkpoint
		out, err := os.ReadFile(filepath.Join(command.Dir, "log"))
		t.Logf("%s%v", out, err)
	})
	checkpoints := bufio.NewScanner(reached)
	return func(name string, do func()) {
		t.Helper()
		if !checkpoints.Scan() || checkpoints.Text() != name {
			t.Fatalf("the page did not reach the checkpoint %s", name)
		}
		do()
		if _, err := fmt.Fprintln(resume); err != nil {
			t.Fatal(err)
		}
	}
}

// primariesPage needs two clusters with real Istio, so TestGuide does not run it.
const primariesPage = "from-istio-multicluster.md"

const kindPage = "kind.md"

// pageScript returns the script of a file in testdata/manual.
func pageScript(t *testing.T, name string) string {
	t.Helper()
	file := "hack/kube/checks/testdata/manual/" + name
	return output(t, goCommand(inRepository(t, "."), "run", "./test/kit/manual/script", "kubernetes", file))
}

// replacePage needs clusters of its own, so TestGuide does not run it.
const replacePage = "tasks/replace-clusters.md"

// checkpointCommand hands control from a hidden block of the page to the test, and returns when the test writes a line.
const checkpointCommand = "#!/bin/sh\necho \"$1\" >&3\nread -r resumed <&4\n"

func (c *cluster) removeReplaced(t *testing.T) {
	c.kubectl(t, "delete", "namespace", "shop", "--ignore-not-found")
	c.kubectl(t, "-n", system, "delete", "secret", "isthmus-join", "--ignore-not-found")
	if _, err := c.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "5m"); err != nil {
		t.Error(err)
	}
}

// stagedPage starts from the previous release, so TestGuide does not run it.
const stagedPage = "operations/staged-upgrade.md"

func (c *cluster) purgedAfter(t *testing.T) {
	t.Cleanup(func() {
		if _, err := c.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m"); err != nil {
			t.Error(err)
		}
	})
	c.diagnoseOnFailure(t)
}

// prints runs a command line of isthmus and checks whether it succeeds, and what it writes to either stream.
func (c *cluster) prints(t *testing.T, succeeds bool, line string, wanted ...string) {
	t.Helper()
	out, err := c.command(t, "", strings.Fields(line)...).CombinedOutput()
	t.Logf("isthmus %s: %v\n%.3000s", line, err, out)
	if (err == nil) != succeeds {
		t.Errorf("isthmus %s: got error %v, want success: %v", line, err, succeeds)
	}
	for _, want := range wanted {
		if !strings.Contains(string(out), want) {
			t.Errorf("isthmus %s: the output lacks %q", line, want)
		}
	}
}

// reports waits until the output of a command line of isthmus matches every regular expression, whatever its exit code.
func (c *cluster) reports(t *testing.T, line string, patterns ...string) {
	t.Helper()
	eventually(t, "isthmus "+line, func() error {
		out, _ := c.tryIsthmus(t, "", strings.Fields(line)...) // a failed check or an error finding is an expected result
		missing := slices.DeleteFunc(slices.Clone(patterns), func(p string) bool { return regexp.MustCompile(p).MatchString(out) })
		if len(missing) > 0 {
			return fmt.Errorf("the output lacks %q:\n%s", missing, out)
		}
		return nil
	})
}
