package run

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// chooser runs the previous release's program if its arguments name the older cluster's directory.
const chooser = `#!/bin/sh
case "$*" in *"/demo/%s"*) exec "$0.previous" "$@" ;; esac
exec "$0.current" "$@"
`

// mixReleases replaces r.Bin with a directory whose control plane and proxy are of the previous release in one cluster.
func (r *runner) mixReleases(older string) {
	dir := r.t.TempDir()
	must := func(err error) {
		if err != nil {
			r.t.Fatal(err)
		}
	}
	cli, err := os.ReadFile(filepath.Join(r.Bin, "isthmus")) // copied, because it finds the others next to its own file
	must(err)
	files := map[string][]byte{"isthmus": cli}
	for _, name := range []string{"isthmus-controlplane", "isthmus-proxy"} {
		files[name] = fmt.Appendf(nil, chooser, older)
		must(os.Symlink(filepath.Join(r.Bin, name), filepath.Join(dir, name+".current")))
		must(os.Symlink(filepath.Join(r.Previous, name), filepath.Join(dir, name+".previous")))
	}
	// A child of a parallel run must not inherit a file that is open for writing, or it cannot be executed (Go issue 22315).
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	for name, content := range files {
		must(os.WriteFile(filepath.Join(dir, name), content, 0o755))
	}
	r.Bin = dir
}
