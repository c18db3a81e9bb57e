//go:build guides || !tier

package checks

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

// runPages is the command by which a page continues with others. Pages end with their cleanup (uninstall, leave), so
// a hidden block calls it at the point where a reader turns to the next page. It deletes each script that passed.
const runPages = `#!/bin/bash
set -e
for page; do
  bash -c "$(<"$SCRIPTS/$page")" "docs/$page"
  rm "$SCRIPTS/$page"
done
`

// TestGuide runs every Kubernetes page of the manual on one installation, starting with install.md, and checks that
// the uninstall at its end leaves nothing.
func TestGuide(t *testing.T) {
	command, pages := pageCommand(t, "install.md", runPages)
	if !finishPage(t, command, command.Run()) {
		return
	}
	for _, page := range pages {
		if _, err := os.Stat(filepath.Join(command.Dir, "scripts", page)); page != "install.md" && page != helmPage && page != replacePage && page != natPage && page != istioPage &&
			page != primariesPage && page != dashboardPage && page != gitOpsPage && page != stagedPage && page != databasePage && page != kindPage && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("docs/%s did not run: name it in a run_pages line of the page that precedes it", page)
		}
	}
}

// helmPage is the alternative to install.md. TestRestrictive runs it.
const helmPage = "install-helm.md"

// pageCommand returns the command that runs a page in a new directory, and all Kubernetes pages. continuation is the
// script of the command run_pages.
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
