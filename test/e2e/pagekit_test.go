package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/manual"
)

// Helpers that run the browser, the manual and the previous release.

// browse runs scripts of dashboard/web/tour against a demo that has had some requests.
func browse(t *testing.T, args []string, names ...string) {
	d := up(t)
	for _, from := range []string{"east", "west", "north"} {
		d.call(t, from, "reviews.shop.svc.clusterset.local", "--count", "100")
		d.call(t, from, "ledger.shop.svc.clusterset.local", "--count", "20")
	}
	eventually(t, deadline, func() string {
		for _, c := range d.doc.Clusters {
			if seen := d.seen(t, c.Name); seen["reviews"].received < 100 || seen["ledger"].received < 20 {
				return fmt.Sprintf("%s has not counted all requests: %+v", c.Name, seen)
			}
		}
		return ""
	})
	d.tour(t, args, names...)
}

// tour runs scripts of dashboard/web/tour against the demo.
func (d *demo) tour(t *testing.T, args []string, names ...string) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(root+"/hack/web.sh", "--install").CombinedOutput(); err != nil {
		t.Fatalf("install what the tour needs: %v\n%s", err, out)
	}
	for _, name := range names {
		tour := exec.CommandContext(t.Context(), root+"/hack/node.sh", append([]string{"node", "tour/" + name + ".ts"}, args...)...)
		tour.Dir = root + "/dashboard/web"
		tour.Env = append(os.Environ(), "ISTHMUS="+bin("isthmus"), "ISTHMUS_DEMO_DIR="+d.dir, "ISTHMUS_RECORDING="+filepath.Join(t.ArtifactDir(), name+".zip"))
		stdout, err := tour.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		var failed strings.Builder
		tour.Stderr = &failed
		if err := tour.Start(); err != nil {
			t.Fatal(err)
		}
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			t.Log(lines.Text())
		}
		if err := tour.Wait(); err != nil {
			t.Errorf("%s: %v\n%s", name, err, tail(failed.String(), 40))
		}
	}
}

// runPage runs a page against a demo of its own. With -v it logs the output, to copy into the page.
func runPage(t *testing.T, page manual.Page, root string, env ...string) {
	if !strings.Contains(page.Commands, `"failed":0`) { // a page that counts failed requests needs the CPUs to itself
		t.Parallel()
	}
	dir := filepath.Join(t.TempDir(), "demo")
	cmd := page.Command(t.Context())
	cmd.Dir = t.TempDir()
	if err := os.CopyFS(filepath.Join(cmd.Dir, "examples"), os.DirFS(filepath.Join(root, "examples"))); err != nil {
		t.Fatal(err)
	}
	cmd.Env = append(os.Environ(), "ISTHMUS_DEMO_DIR="+dir, "ISTHMUS_SOURCE="+root,
		"PATH="+filepath.Join(root, "bin")+string(filepath.ListSeparator)+os.Getenv("PATH"))
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", page.Path, err, tail(string(out), 60))
		run(t, "", "demo", "down", "--dir", dir)
		return
	}
	t.Logf("%s", out)
}

// release is a line of hack/compat/releases.
type release struct{ commit, version string }

// releases returns the releases, oldest first.
func releases(t *testing.T) (all []release) {
	t.Helper()
	listed, err := os.ReadFile("../../hack/compat/releases")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range regexp.MustCompile(`(?m)^([0-9a-f]{8,}) \d+ (\S+)$`).FindAllStringSubmatch(string(listed), -1) {
		all = append(all, release{commit: line[1], version: line[2]})
	}
	return all
}

// previousRelease returns the commit of the only release with which this build must work.
func previousRelease(t *testing.T) string {
	t.Helper()
	all := releases(t)
	return all[len(all)-1].commit
}

// buildRelease returns the directory with a release's binaries, which it builds once for each checkout.
func buildRelease(t *testing.T, release string) string {
	t.Helper()
	build := exec.Command("../../hack/compat/build.sh", release)
	build.Stderr = os.Stderr
	built, err := build.Output()
	if err != nil {
		t.Fatalf("build %s: %v", release, err)
	}
	return strings.TrimSpace(string(built))
}
