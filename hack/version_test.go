//go:build integration

package hack

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

func TestVersionHasANumberWithOrWithoutATag(t *testing.T) {
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	const preamble = `table=docs/reference/compatibility.md
commit() { git add . && git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm change; }
`
	dir := t.TempDir()
	for _, step := range []struct{ reason, script, want string }{
		{"a source archive", `mkdir -p docs/reference; cp "$ROOT/$table" $table`, `v(0\.[1-9]\d*|[1-9]\d*\.\d+)\.\d+-dev`},
		{"no history", `echo '| 0.9.0 | 01234567 |' >$table; git init -qb main; commit`, `v0\.9\.0-0-g\w{8}`},
		{"no tag", `echo "| 0.10.0 | $(git rev-parse --short=8 HEAD) |" >>$table; commit`, `v0\.10\.0-1-g\w{8}`},
		{"uncommitted changes", `echo >>$table`, `v0\.10\.0-1-g\w{8}-dirty`},
		{"a tag", `commit; git -c tag.gpgsign=false tag v1.0.0`, `v1\.0\.0`},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", preamble+step.script+`; "$ROOT/hack/version.sh"`)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "ROOT="+root)
		if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile("^"+step.want+"\n$").Match(out) {
			t.Fatalf("%s: got %q, %v; want %s", step.reason, out, err, step.want)
		}
	}
}
