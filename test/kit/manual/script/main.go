// Command script prints the bash script of a manual page: script PLATFORM PAGE. It serves hack/kube, a Go module that
// cannot import this one without rebuilding Kubernetes whenever a dependency of Isthmus changes.
package main

import (
	"errors"
	"fmt"
	"os"

	"isthmus.dev/isthmus/test/kit/manual"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "script:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return errors.New("usage: script PLATFORM PAGE")
	}
	page, err := manual.Read(args[1])
	if err != nil {
		return err
	}
	if page.RunsOn != manual.Platform(args[0]) {
		return fmt.Errorf("%s does not run on %s", page.Path, args[0])
	}
	_, err = fmt.Print(page.Script)
	return err
}
