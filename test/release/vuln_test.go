//go:build long

package release

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

const advisory = `{"id": "GO-2099-0001", "modified": "2026-01-01T00:00:00Z", "database_specific": {}, "affected": [{
	"package": {"name": "stdlib", "ecosystem": "Go"},
	"ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}]}],
	"ecosystem_specific": {"imports": [{"path": "unicode/utf8", "symbols": ["RuneLen"]}]}}]}`

func TestVulnPassesOnlyAfterACleanScan(t *testing.T) {
	dir := t.TempDir()
	module := &fstest.MapFile{Data: []byte("module example.test/m\ngo 1.26\n")}
	err := os.CopyFS(dir, fstest.MapFS{
		"db/GO-2099-0001.json": {Data: []byte(advisory)},
		"clean/go.mod":         module,
		"clean/main.go":        {Data: []byte(`package main; func main() {}`)},
		"affected/go.mod":      module,
		"affected/main.go":     {Data: []byte(`package main; import "unicode/utf8"; func main() { utf8.RuneLen(1) }`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer broken.Close()
	const unreadable = "vuln: error: cannot read the vulnerability database"
	db, clean := "file://"+filepath.Join(dir, "db"), filepath.Join(dir, "clean")
	for _, test := range []struct {
		db, modules, want string
		passes            bool
	}{
		{db, clean, "No vulnerabilities found", true},
		{db, filepath.Join(dir, "affected") + " " + clean, "GO-2099-0001", false},
		{db, filepath.Join(dir, "missing"), "is incomplete", false},
		{broken.URL, clean, unreadable, false},
		{db + "-missing", clean, unreadable, false},
		{"file://" + t.TempDir(), clean, unreadable, false},
	} {
		cmd := exec.Command("make", "-C", "../..", "vuln", "VULNDB="+test.db, "VULN_MODULES="+test.modules)
		out, err := cmd.CombinedOutput()
		if (err == nil) != test.passes || !strings.Contains(string(out), test.want) {
			t.Errorf("%s: got %v:\n%swant success %t and %q", cmd, err, out, test.passes, test.want)
		}
	}
}
