//go:build guides

package checks

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// TestGuide runs every Kubernetes page of the manual on one installation, starting with install.md, and checks that
// the uninstall at its end leaves nothing.
func TestGuide(t *testing.T) {
	command, pages := pageCommand(t, "install.md", runPages)
	if !finishPage(t, command, command.Run()) {
		return
	}
	for _, page := range pages {
		if _, err := os.Stat(filepath.Join(command.Dir, "scripts", page)); page != "install.md" && page != helmPage && page != replacePage && page != natPage && page != istioPage &&
			page != teamsPage && page != movePage &&
			page != primariesPage && page != dashboardPage && page != gitOpsPage && page != stagedPage && page != databasePage && page != kindPage && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("docs/%s did not run: name it in a run_pages line of the page that precedes it", page)
		}
	}
}
